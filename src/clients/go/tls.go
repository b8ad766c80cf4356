package tenure

// This file reads the TLS files for each connection. It must not know what is sent.

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"net"
	"path/filepath"
	"sync/atomic"

	grpccredentials "google.golang.org/grpc/credentials"
)

// tlsFiles reads the certificates for each connection, so that they can be renewed.
type tlsFiles struct {
	grpccredentials.TransportCredentials
	client        *Client
	ca, cert, key string
	// While the files are replaced, they may not fit together.
	lastGood atomic.Pointer[tls.Config]
}

func newTLSFiles(client *Client, o Options) (*tlsFiles, error) {
	if o.KeyFile != "" && o.CertFile == "" {
		return nil, invalidf("a key (TENURE_KEY_FILE) needs a certificate (TENURE_CERT)")
	}
	t := &tlsFiles{TransportCredentials: grpccredentials.NewTLS(nil), client: client}
	// The program may change its directory later.
	for field, file := range map[*string]string{&t.ca: o.CAFile, &t.cert: o.CertFile, &t.key: cmp.Or(o.KeyFile, o.CertFile)} {
		if file != "" {
			*field, _ = filepath.Abs(file)
		}
	}
	if err := t.load(); err != nil {
		return nil, invalidf("%w", err)
	}
	return t, nil
}

func (t *tlsFiles) load() (err error) {
	var pem [3][]byte
	for i, file := range []string{t.ca, t.cert, t.key} {
		if file == "" {
			continue
		}
		if pem[i], err = readTextFile(file); err != nil {
			return err
		}
	}
	config := &tls.Config{}
	if t.ca != "" {
		if config.RootCAs = x509.NewCertPool(); !config.RootCAs.AppendCertsFromPEM(pem[0]) {
			return fmt.Errorf("%s has no certificate in PEM", t.ca)
		}
	}
	if t.cert != "" {
		pair, err := tls.X509KeyPair(pem[1], pem[2])
		if err != nil {
			return fmt.Errorf("%s and %s: %w", t.cert, t.key, err)
		}
		config.Certificates = []tls.Certificate{pair}
	}
	t.lastGood.Store(config)
	return nil
}

func (t *tlsFiles) ClientHandshake(ctx context.Context, authority string, raw net.Conn) (net.Conn, grpccredentials.AuthInfo, error) {
	if err := t.load(); err != nil {
		t.client.log.Warn("tenure: using the last good certificates", "error", err)
	}
	conn, info, err := grpccredentials.NewTLS(t.lastGood.Load()).ClientHandshake(ctx, authority, raw)
	if err != nil {
		t.client.recordFailure(err)
	}
	return conn, info, err
}

func (t *tlsFiles) Clone() grpccredentials.TransportCredentials { return t }
