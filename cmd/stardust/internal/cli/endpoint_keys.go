package cli

// The environment variables that hold the endpoint's own keys.
const (
	EnvAccessKey = "STARDUST_ACCESS_KEY_ID"
	EnvSecretKey = "STARDUST_SECRET_ACCESS_KEY"
)
