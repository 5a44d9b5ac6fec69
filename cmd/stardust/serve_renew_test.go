package main

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"testing"

	"github.com/aws/aws-sdk-go-v2/aws"
	awss3 "github.com/aws/aws-sdk-go-v2/service/s3"
	"github.com/aws/aws-sdk-go-v2/service/s3/types"

	"github.com/stardustdb/stardust/internal/testing/kit"
	"github.com/stardustdb/stardust/internal/testing/logtest"
)

// renewable is a running server whose certificate a test replaces.
type renewable struct {
	t                   *testing.T
	chain, key, address string
	roots               *x509.CertPool
	log                 logtest.Log
}

func serveTLS(t *testing.T, args ...string) *renewable {
	t.Helper()
	s := &renewable{t: t, chain: filepath.Join(t.TempDir(), "chain"), key: filepath.Join(t.TempDir(), "key")}
	s.roots = writeCertificate(t, s.chain, s.key)
	e := newEnv()
	e.Err = &s.log
	var serving sync.WaitGroup
	serving.Go(func() {
		run(t.Context(), e, append(args, "--listen", "127.0.0.1:0", "--tls-cert", s.chain, "--tls-key", s.key))
	})
	t.Cleanup(serving.Wait)
	kit.Eventually(t, "it listens", func() bool {
		s.address = regexp.MustCompile(`https://[\d.:]+`).FindString(s.log.String())
		return s.address != ""
	})
	return s
}

func (s *renewable) client() *http.Client {
	return &http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{RootCAs: s.roots}}}
}

func (s *renewable) isTrusted() bool {
	answer, err := s.client().Get(s.address + "/healthz")
	return err == nil && answer.Body.Close() == nil
}

// renew replaces the certificate, and pauses within the second one of its chain.
func (s *renewable) renew() {
	roots := writeCertificate(s.t, s.chain+".new", s.key)
	text, err := os.ReadFile(s.chain + ".new")
	kit.Must(s.t, err, os.WriteFile(s.chain, append(text, text[:100]...), 0o600))
	kit.Eventually(s.t, "half a chain is logged", func() bool { return strings.Contains(s.log.String(), "ends within a certificate") })
	if !s.isTrusted() {
		s.t.Error("the old certificate did not stay")
	}
	kit.Eventually(s.t, "the file is replaced", func() bool { return os.Rename(s.chain+".new", s.chain) == nil })
	s.roots = roots
	kit.Eventually(s.t, "the new certificate is served", s.isTrusted)
}

func TestASidecarTakesARenewedCertificate(t *testing.T) {
	t.Parallel()
	serveTLS(t, "mirror", "serve", "--upstream", "memory:", "--dir", t.TempDir(), "--policy", "lru", "--limit", "1GiB", "--consistent").renew()
}

func TestACertificateAndAKeyAreReplacedUnderUploads(t *testing.T) {
	t.Parallel()
	ctx, people := t.Context(), filepath.Join(t.TempDir(), "accounts")
	token := addToken(t, people, "plain")
	s := serveTLS(t, "serve", filepath.Join(t.TempDir(), "db"), "--users", people)
	as := func(secret string) *awss3.Client {
		return awss3.New(connectS3(s.client(), "app", secret).Options(), func(o *awss3.Options) { o.BaseEndpoint = &s.address })
	}
	old, bucket, key := addToken(t, people, "app", "--s3"), aws.String("bucket"), aws.String("parts")
	_, err := as(old).CreateBucket(ctx, &awss3.CreateBucketInput{Bucket: bucket})
	kit.Must(t, err)
	upload, err := as(old).CreateMultipartUpload(ctx, &awss3.CreateMultipartUploadInput{Bucket: bucket, Key: key})
	kit.Must(t, err)
	part, err := as(old).UploadPart(ctx, &awss3.UploadPartInput{Bucket: bucket, Key: key, UploadId: upload.UploadId, PartNumber: aws.Int32(1), Body: strings.NewReader("part")})
	kit.Must(t, err)
	stream, err := tls.Dial("tcp", strings.TrimPrefix(s.address, "https://"), &tls.Config{RootCAs: s.roots})
	kit.Must(t, err)
	defer stream.Close()
	fmt.Fprintf(stream, "PUT /v1/files/f HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer %s\r\nContent-Length: 2\r\n\r\n1", token)

	s.renew()
	run(ctx, newEnv(), []string{"token", "rm", people, "app"})
	replaced := addToken(t, people, "app", "--s3")

	complete := &awss3.CompleteMultipartUploadInput{
		Bucket: bucket, Key: key, UploadId: upload.UploadId,
		MultipartUpload: &types.CompletedMultipartUpload{Parts: []types.CompletedPart{{ETag: part.ETag, PartNumber: aws.Int32(1)}}},
	}
	if _, err := as(old).CompleteMultipartUpload(ctx, complete); err == nil {
		t.Error("the removed key works")
	}
	_, err = as(replaced).CompleteMultipartUpload(ctx, complete)
	kit.Must(t, err)
	fmt.Fprint(stream, "2")
	status, err := bufio.NewReader(stream).ReadString('\n')
	if !strings.Contains(status, "201") {
		t.Errorf("the running upload: %q, %v", status, err)
	}
}
