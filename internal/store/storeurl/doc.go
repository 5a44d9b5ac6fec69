// Package storeurl is package [registry] together with the drivers of [Default]. Since those
// include S3's, every program that imports it depends on the SDK of AWS. Import registry to
// depend only on the drivers that you register.
package storeurl
