package bucketurl

import (
	"cmp"
	"encoding/json"
	"fmt"
	"maps"
	"os"
	"slices"
	"strings"

	"github.com/stardustdb/stardust/objectstore"
	"github.com/stardustdb/stardust/objectstore/azure"
	"github.com/stardustdb/stardust/objectstore/gcs"
	"github.com/stardustdb/stardust/objectstore/s3"
)

// StorageOptions are the members of a JSON object with credentials and endpoints. They have the names that Python's s3fs,
// gcsfs and adlfs use, so that a program can pass on what it has. A member that is null counts as missing. No error shows a
// value, since any may be a secret.
type StorageOptions map[string]json.RawMessage

// optionTargets maps the names of options to the variables that get their values.
type optionTargets map[string]any

func storageErrorf(format string, args ...any) error {
	return fmt.Errorf("%w: storage options: %s", objectstore.ErrInvalidOption, fmt.Sprintf(format, args...))
}

// apply stores each option in its target. within names the object that has the options, with a dot, or is empty.
func (s StorageOptions) apply(within string, targets optionTargets) error {
	for _, name := range slices.Sorted(maps.Keys(s)) {
		target, isKnown := targets[name]
		switch {
		case len(targets) == 0:
			return storageErrorf("this store takes none, but %q is given", name)
		case !isKnown:
			return storageErrorf("%q is unknown; this store takes %s", within+name, strings.Join(slices.Sorted(maps.Keys(targets)), ", "))
		case json.Unmarshal(s[name], target) != nil:
			return storageErrorf("%q must be %s", within+name, kindOf(target))
		}
	}
	return nil
}

func kindOf(target any) string {
	switch target.(type) {
	case *bool:
		return "true or false"
	case *string:
		return "text"
	}
	return "an object"
}

func (s StorageOptions) applyToS3(o *s3.Options) error {
	var client, config, s3Config, additional StorageOptions
	var verify json.RawMessage
	var clientEndpoint, style string
	err := s.apply("", optionTargets{
		"key": &o.AccessKeyID, "secret": &o.SecretAccessKey, "token": &o.SessionToken, "profile": &o.Profile,
		"endpoint_url": &o.Endpoint, "anon": &o.Anonymous, "requester_pays": &o.RequesterPays, "client_kwargs": &client,
		"s3_additional_kwargs": &additional, "verify": &verify,
		"config_kwargs": &config, "use_ssl": new(bool), // as in boto3, an endpoint's scheme decides
	})
	if err == nil {
		err = config.apply("config_kwargs.", optionTargets{"s3": &s3Config})
	}
	if err == nil {
		err = s3Config.apply("config_kwargs.s3.", optionTargets{"addressing_style": &style})
	}
	if err == nil && !slices.Contains([]string{"", "auto", "path", "virtual"}, style) {
		return storageErrorf(`"addressing_style" must be "auto", "path" or "virtual"`)
	}
	o.PathStyle = o.PathStyle || style == "path" // the store finds out by itself if host names are required
	if err == nil {
		err = client.apply("client_kwargs.", optionTargets{"endpoint_url": &clientEndpoint, "region_name": &o.Region, "verify": &verify})
	}
	if err == nil {
		err = additional.apply("s3_additional_kwargs.", optionTargets{"ServerSideEncryption": &o.Encryption, "SSEKMSKeyId": &o.KMSKeyID})
	}
	if err == nil && verify != nil {
		err = applyVerify(verify, o)
	}
	o.Endpoint = cmp.Or(o.Endpoint, clientEndpoint)
	// Without this check, the environment's credentials would silently take the place of half a pair.
	if err == nil && ((o.AccessKeyID == "") != (o.SecretAccessKey == "") || o.SessionToken != "" && o.AccessKeyID == "") {
		return storageErrorf(`"key" and "secret" go together, and "token" needs both`)
	}
	return err
}

// applyVerify applies boto3's option, which is a boolean or the path of a file with certificates.
func applyVerify(verify json.RawMessage, o *s3.Options) (err error) {
	verifies, path := true, ""
	switch {
	case json.Unmarshal(verify, &verifies) == nil:
		o.SkipVerify = !verifies
	case json.Unmarshal(verify, &path) != nil:
		return storageErrorf(`"verify" must be true, false or the path of a file with certificates`)
	default:
		if o.Certificates, err = os.ReadFile(path); err != nil {
			return storageErrorf(`"verify": %s`, err.Error())
		}
	}
	return nil
}

func (s StorageOptions) applyToGCS(o *gcs.Options) error {
	var token json.RawMessage
	// gcsfs needs the project only to list and create buckets.
	if err := s.apply("", optionTargets{"token": &token, "endpoint_url": &o.Endpoint, "project": new(string)}); err != nil {
		return err
	}
	var text string
	switch {
	case len(token) == 0:
	case token[0] == '{':
		o.CredentialsJSON = token
	case json.Unmarshal(token, &text) != nil:
		return storageErrorf(`"token" must be text or an object`)
	case text == "anon":
		o.Anonymous = true
	case text != "" && text != "google_default":
		file, err := os.ReadFile(text)
		if err != nil || len(file) == 0 { // the error would show the text, which may be a key instead of a path
			return storageErrorf(`"token" is neither "anon", "google_default" nor the path of a readable file with credentials`)
		}
		o.CredentialsJSON = file
	}
	return nil
}

func (s StorageOptions) applyToAzure(o *azure.Options) error {
	var connection string
	err := s.apply("", optionTargets{
		"account_name": &o.Account, "account_key": &o.Key, "sas_token": &o.SAS, "anon": &o.Anonymous, "connection_string": &connection,
	})
	if err != nil || connection == "" {
		return err
	}
	settings := make(map[string]string)
	for setting := range strings.SplitSeq(connection, ";") {
		name, value, _ := strings.Cut(strings.TrimSpace(setting), "=")
		settings[strings.ToLower(name)] = value
	}
	o.Account, o.Endpoint = cmp.Or(o.Account, settings["accountname"]), settings["blobendpoint"]
	o.Key, o.SAS = cmp.Or(o.Key, settings["accountkey"]), cmp.Or(o.SAS, settings["sharedaccesssignature"])
	if o.Account == "" || o.Key == "" && o.SAS == "" {
		return storageErrorf(`"connection_string" needs AccountName, and AccountKey or SharedAccessSignature`)
	}
	if suffix := settings["endpointsuffix"]; o.Endpoint == "" && suffix != "" {
		o.Endpoint = "https://" + o.Account + ".blob." + suffix
	}
	return nil
}
