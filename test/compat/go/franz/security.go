package main

import (
	"crypto/tls"
	"crypto/x509"
	"os"

	"github.com/twmb/franz-go/pkg/kadm"
	"github.com/twmb/franz-go/pkg/kgo"
	"github.com/twmb/franz-go/pkg/sasl"
	"github.com/twmb/franz-go/pkg/sasl/oauth"
	"github.com/twmb/franz-go/pkg/sasl/plain"
	"github.com/twmb/franz-go/pkg/sasl/scram"

	"millrace/compat/lines"
)

func (d *driver) secure(s lines.Security) error {
	d.close()
	clear(d.producers)
	d.settings.Bootstrap = []string{s.Address}
	d.security = nil
	if s.CaFile != "" {
		config, err := tlsConfig(s)
		if err != nil {
			return err
		}
		d.security = append(d.security, kgo.DialTLSConfig(config))
	}
	mechanisms := map[string]sasl.Mechanism{
		"PLAIN":         plain.Auth{User: s.Username, Pass: s.Password}.AsMechanism(),
		"SCRAM-SHA-256": scram.Auth{User: s.Username, Pass: s.Password}.AsSha256Mechanism(),
		"SCRAM-SHA-512": scram.Auth{User: s.Username, Pass: s.Password}.AsSha512Mechanism(),
		"OAUTHBEARER":   oauth.Auth{Token: s.Token}.AsMechanism(),
	}
	if s.Mechanism != "" {
		d.security = append(d.security, kgo.SASL(mechanisms[s.Mechanism]))
	}
	d.admin = kadm.NewClient(d.client())
	return nil
}

func tlsConfig(s lines.Security) (*tls.Config, error) {
	ca, err := os.ReadFile(s.CaFile)
	if err != nil {
		return nil, err
	}
	config := &tls.Config{RootCAs: x509.NewCertPool()}
	config.RootCAs.AppendCertsFromPEM(ca)
	if s.IdentityFile == "" {
		return config, nil
	}
	identity, err := tls.LoadX509KeyPair(s.IdentityFile, s.IdentityFile)
	config.Certificates = []tls.Certificate{identity}
	return config, err
}
