package tenure

// An instance is the key services/SERVICE/NAME with a JSON value.
//
// Invariant: names and addresses are plain words, whoever wrote them. They cannot end a line, a string or a directive in
// a file that is made from them.

import (
	"cmp"
	"encoding/json/v2"
	"net/netip"
	"regexp"
	"strings"
)

const servicesPrefix = "services/"

var (
	namePattern    = regexp.MustCompile(`^[A-Za-z0-9._:-]{1,200}$`)
	plainWord      = regexp.MustCompile(`^[\pL\pN_.~:/?\[\]@+,=%&-]+$`)
	addressPattern = regexp.MustCompile(`^(?:(.*?)://)?(\[[^\]]*\]|[\pL\pN_.-]+)(?::([0-9]{1,5}))?(?:[/?].*)?$`)
	// Resolvers accept 0.0.0.0 with fewer parts too, and in octal and hexadecimal.
	ipv4Wildcard = regexp.MustCompile(`^0[xX]?0*(?:\.0[xX]?0*){0,3}\.?$`)
	defaultPorts = map[string]string{"http": "80", "https": "443"}
)

// An Instance is one process of a service.
type Instance struct {
	Service, Name string
	// Address is as it was registered, such as http://10.0.0.7:8080. It is empty if the instance has none.
	Address string
	// HostPort is that address for [net.Dial], such as 10.0.0.7:8080.
	HostPort string
	// Node is the name of its host.
	Node string
	Meta map[string]any
}

// storedInstance is what Register writes.
type storedInstance struct {
	Address string            `json:"address"`
	Node    string            `json:"node"`
	Meta    map[string]string `json:"meta,omitempty"`
	// Addr is for the gRPC resolver of etcd's client.
	Addr string `json:",omitempty"`
}

func isInstanceName(name string) bool {
	return namePattern.MatchString(name) && name != "." && name != ".."
}

func parseHostPort(address string) (string, error) {
	wrong := invalidf("address %q: expected [SCHEME://]HOST:PORT, with an IPv6 address in brackets", address)
	match := addressPattern.FindStringSubmatch(address)
	if match == nil || !plainWord.MatchString(address) {
		return "", wrong
	}
	host, port := match[2], cmp.Or(match[3], defaultPorts[match[1]])
	ip, _ := netip.ParseAddr(strings.Trim(host, "[]"))
	if !isPort(port) || (host[0] == '[' && !ip.Is6()) {
		return "", wrong
	}
	if ip.Unmap().IsUnspecified() || ipv4Wildcard.MatchString(host) {
		return "", invalidf("address %q: %s is a wildcard, which other hosts cannot connect to: use the IP address or "+
			"name of the instance's host", address, host)
	}
	return host + ":" + port, nil
}

// decodeInstance also accepts a bare address, because other programs may write these keys too.
func decodeInstance(service, name string, value []byte) (instance Instance, err error) {
	instance = Instance{Service: service, Name: name}
	if !isInstanceName(name) {
		return instance, invalidf("the name of an instance has only letters, digits and -._:")
	}
	var fields map[string]any
	if json.Unmarshal(value, &fields) != nil || fields == nil {
		fields = map[string]any{"address": strings.TrimSpace(string(value))}
	}
	if node, _ := fields["node"].(string); plainWord.MatchString(node) {
		instance.Node = node
	}
	instance.Meta, _ = fields["meta"].(map[string]any)
	if fields["address"] != nil {
		instance.Address, _ = fields["address"].(string)
		instance.HostPort, err = parseHostPort(instance.Address)
		return instance, err
	}
	address, _ := fields["Addr"].(string)
	if hostPort, err := parseHostPort(address); err == nil {
		instance.Address, instance.HostPort = address, hostPort
	}
	return instance, nil
}
