package tenure

// Every request carries the password or token itself. etcd's login is not used: its client logs in again for each
// stream, and cannot change its password.

import (
	"context"
	"encoding/base64"
	"errors"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"sync/atomic"
	"unicode"

	textunicode "golang.org/x/text/encoding/unicode"
	"golang.org/x/text/transform"
)

var tokenPattern = regexp.MustCompile(`^[!-~]+$`)

type credentials struct {
	namespace, user string
	// file is empty unless it can be read again.
	file string
	// A revoked token stays revoked.
	isFixedToken  bool
	authorization atomic.Value
}

func newCredentials(o Options) (*credentials, error) {
	c := &credentials{namespace: o.Namespace, user: o.User}
	c.authorization.Store("")
	secrets := 0
	for _, secret := range []string{o.Password, o.PasswordFile, o.Token, o.TokenFile} {
		secrets += min(len(secret), 1)
	}
	if secrets > 1 || (o.User == "") != (o.Password+o.PasswordFile == "") || strings.Contains(o.User, ":") {
		return nil, invalidf("give exactly one of: a user and a password (TENURE_USER=NAME:PASSWORD); a user and a " +
			"password file (TENURE_USER, TENURE_PASSWORD_FILE); a token (TENURE_TOKEN); a token file (TENURE_TOKEN_FILE)")
	}
	if secrets == 0 {
		return c, nil
	}
	file := o.PasswordFile + o.TokenFile
	authorization, err := c.format(o.Password + o.Token)
	if file != "" {
		authorization, err = c.read(file)
	}
	if err != nil {
		return nil, invalidf("%w", err)
	}
	// Reading a pipe again would block.
	if info, err := os.Stat(file); err == nil && info.Mode().IsRegular() {
		c.file, _ = filepath.Abs(file)
	}
	c.isFixedToken = o.User == "" && c.file == ""
	c.authorization.Store(authorization)
	return c, nil
}

func (c *credentials) format(secret string) (string, error) {
	if c.user != "" && secret != "" {
		return "Basic " + base64.StdEncoding.EncodeToString([]byte(c.user+":"+secret)), nil
	}
	if secret = strings.TrimSpace(secret); !tokenPattern.MatchString(secret) {
		return "", errors.New("the password or token is empty, or the token has other than visible ASCII characters")
	}
	return "Bearer " + secret, nil
}

// read drops the blank lines at the end of the file, but keeps spaces at the end of a password's own line.
func (c *credentials) read(file string) (string, error) {
	raw, err := readTextFile(file)
	if err != nil {
		return "", err
	}
	text := strings.ReplaceAll(string(raw), "\r\n", "\n")
	visible := strings.TrimRightFunc(text, unicode.IsSpace)
	spaces, _, _ := strings.Cut(text[len(visible):], "\n")
	return c.format(visible + spaces)
}

// readTextFile returns UTF-8 without a byte-order mark. Windows PowerShell's > writes UTF-16.
func readTextFile(file string) ([]byte, error) {
	raw, err := os.ReadFile(file)
	if err == nil {
		raw, _, err = transform.Bytes(textunicode.BOMOverride(transform.Nop), raw)
	}
	return raw, err
}

func (c *credentials) current() string {
	return c.authorization.Load().(string)
}

// findRotated returns what the file has, if that differs from used. The file is empty for a moment while it is written.
func (c *credentials) findRotated(used string) (string, bool) {
	if c.file == "" {
		return "", false
	}
	found, err := c.read(c.file)
	return found, err == nil && found != used
}

func (c *credentials) GetRequestMetadata(context.Context, ...string) (map[string]string, error) {
	metadata := map[string]string{}
	if authorization := c.current(); authorization != "" {
		metadata["authorization"] = authorization
	}
	if c.namespace != "" {
		metadata["tenure-namespace"] = c.namespace
	}
	return metadata, nil
}

// RequireTransportSecurity is false, because parseEndpoints has decided that.
func (*credentials) RequireTransportSecurity() bool { return false }
