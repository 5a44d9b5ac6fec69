package s3

import (
	"net/http"
	"net/url"
	"regexp"
	"strings"
	"sync/atomic"
)

// digestChecking knows whether the server refuses a body that differs from its signed SHA-256. Amazon and MinIO do.
// Others, such as SeaweedFS and rclone, store that body. It may be used concurrently.
type digestChecking struct {
	isAmazon bool        // by its address, since rclone too calls itself AmazonS3
	isMinIO  atomic.Bool // by its latest answer
}

// amazonHost matches the host names of Amazon S3, and none of a machine or a load balancer in Amazon's cloud.
var amazonHost = regexp.MustCompile(`^(.+\.)?s3(-fips)?(\.dualstack)?([.-][a-z]+(-[a-z]+)+-\d+)?(\.vpce)?\.amazonaws\.com(\.cn)?$`)

// isAmazon reports whether an endpoint is Amazon S3. Nil stands for the SDK's choice.
func isAmazon(endpoint *string) bool {
	if endpoint == nil {
		return true
	}
	address, err := url.Parse(*endpoint)
	return err == nil && amazonHost.MatchString(address.Hostname())
}

// isKnown reports whether the server is known to check a signed SHA-256.
func (d *digestChecking) isKnown() bool { return d.isAmazon || d.isMinIO.Load() }

// observing returns a function that calls send, and notes which server has answered.
func (d *digestChecking) observing(send func(*http.Request) (*http.Response, error)) func(*http.Request) (*http.Response, error) {
	return func(request *http.Request) (*http.Response, error) {
		response, err := send(request)
		if err == nil {
			d.isMinIO.Store(strings.HasPrefix(response.Header.Get("Server"), "MinIO"))
		}
		return response, err
	}
}
