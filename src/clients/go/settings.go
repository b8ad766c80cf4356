package tenure

// Invariant: a secret leaves the host unencrypted only if the endpoint was written with http://. No error shows one.

import (
	"cmp"
	"net"
	"net/netip"
	"os"
	"regexp"
	"slices"
	"strconv"
	"strings"
)

var endpointPattern = regexp.MustCompile(`^(?i:(https?)://)?(\[[0-9a-fA-F:.]+\]|[\w.-]+)(?::(\d{1,5}))?/*$`)

// complete fills in the environment's settings, unless the options name their own cluster.
func (o *Options) complete() (err error) {
	if o.Timeout < 0 {
		return invalidf("Timeout must not be negative")
	}
	if len(o.Endpoints) > 0 {
		return nil
	}
	read := func(name string) string {
		value, isSet := os.LookupEnv(name)
		if isSet && value == "" {
			err = invalidf("%s is set but empty: give it a value, or unset it", name)
		}
		return value
	}
	endpoints := cmp.Or(read("TENURE_ENDPOINTS"), "127.0.0.1:2379")
	o.Endpoints = strings.Split(endpoints, ",")
	o.Namespace, o.CAFile = cmp.Or(o.Namespace, read("TENURE_NAMESPACE")), cmp.Or(o.CAFile, read("TENURE_CA"))
	if fences := read("TENURE_FENCE"); fences != "" {
		o.inheritedFences = selectFences(fences, cmp.Or(o.Namespace, "default")+"@"+endpoints)
	}
	if o.CertFile+o.KeyFile == "" {
		o.CertFile, o.KeyFile = read("TENURE_CERT"), read("TENURE_KEY_FILE")
	}
	if o.User+o.Password+o.PasswordFile+o.Token+o.TokenFile == "" {
		o.User, o.Password, _ = strings.Cut(read("TENURE_USER"), ":")
		o.PasswordFile, o.Token = read("TENURE_PASSWORD_FILE"), read("TENURE_TOKEN")
		if o.User+o.PasswordFile+o.Token == "" {
			o.TokenFile = read("TENURE_TOKEN_FILE")
		}
	}
	return err
}

// selectFences returns the fences of the enclosing locks in scope (NAMESPACE@ENDPOINTS), and those that were set by hand.
func selectFences(fences, scope string) string {
	var byHand, inScope []string
	for fence := range strings.SplitSeq(fences, ",") {
		if fence = strings.TrimSpace(fence); fence != "" {
			byHand = append(byHand, fence)
		}
	}
	for entry := range strings.SplitSeq(os.Getenv("TENURE_FENCE_SCOPES"), " ") {
		fence, takenIn, hasScope := strings.Cut(entry, "@")
		byHand = slices.DeleteFunc(byHand, func(other string) bool { return hasScope && other == fence })
		if takenIn == scope {
			inScope = append(inScope, fence)
		}
	}
	return strings.Join(slices.Compact(slices.Sorted(slices.Values(append(byHand, inScope...)))), ",")
}

// parseEndpoints returns each endpoint as HOST:PORT.
func parseEndpoints(o Options, hasSecret bool) (endpoints []string, usesTLS bool, err error) {
	// A password may contain a comma, so this comes before any error that quotes an endpoint.
	if strings.Contains(strings.Join(o.Endpoints, ""), "@") {
		return nil, false, invalidf("an endpoint cannot name a user: use User or TENURE_USER")
	}
	for _, text := range o.Endpoints {
		if text = strings.TrimSpace(text); text == "" {
			continue
		}
		match := endpointPattern.FindStringSubmatch(text)
		if match == nil || !isPort(cmp.Or(match[3], "2379")) {
			return nil, false, invalidf("endpoint %q: expected HOST, HOST:PORT, or such a URL with http:// or https://", text)
		}
		scheme, host := strings.ToLower(match[1]), strings.Trim(match[2], "[]")
		endpoint := net.JoinHostPort(host, cmp.Or(match[3], "2379"))
		isEncrypted := scheme == "https" || (scheme == "" && o.CAFile+o.CertFile+o.KeyFile != "")
		if hasSecret && scheme == "" && !isEncrypted && !isLocalHost(host) {
			return nil, false, invalidf("refusing to send credentials to %[1]s unencrypted: to use TLS, write "+
				"https://%[1]s or set TENURE_CA; to send them in plain text, write http://%[1]s", endpoint)
		}
		if len(endpoints) > 0 && isEncrypted != usesTLS {
			return nil, false, invalidf("endpoint %q: use TLS for all endpoints or for none", text)
		}
		endpoints, usesTLS = append(endpoints, endpoint), isEncrypted
	}
	if len(endpoints) == 0 {
		return nil, false, invalidf("there is no endpoint: name at least one member")
	}
	return endpoints, usesTLS, nil
}

func isPort(text string) bool {
	port, err := strconv.ParseUint(text, 10, 16)
	return err == nil && port > 0
}

// isLocalHost is false for other names, because they may resolve differently at any time.
func isLocalHost(host string) bool {
	address, _ := netip.ParseAddr(host)
	return host == "localhost" || address.IsLoopback() || address.IsUnspecified()
}
