// Runs the controllers of cert-manager that issue certificates from a CA or a self-signed issuer. cert-manager's own command is a
// nested module that Go's module proxy does not serve. The other issuers, which would call outside services, and the webhook are left out.
package main

import (
	"context"
	"log"
	"os"

	"github.com/cert-manager/cert-manager/pkg/controller"

	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/approver"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/ca"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificaterequests/selfsigned"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/issuing"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/keymanager"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/readiness"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/requestmanager"
	_ "github.com/cert-manager/cert-manager/pkg/controller/certificates/trigger"
	_ "github.com/cert-manager/cert-manager/pkg/controller/issuers"
	_ "github.com/cert-manager/cert-manager/pkg/issuer/ca"
	_ "github.com/cert-manager/cert-manager/pkg/issuer/selfsigned"
)

func main() {
	background := context.Background()
	factory := must(controller.NewContextFactory(background, controller.ContextOptions{
		Kubeconfig:         os.Getenv("KUBECONFIG"),
		KubernetesAPIQPS:   20,
		KubernetesAPIBurst: 50,
	}))
	for name, create := range controller.Known() {
		one := must(create(factory))
		go func() { log.Fatalf("Cannot run %s: %v", name, one.Run(1, background)) }()
	}
	shared := must(factory.Build())
	shared.SharedInformerFactory.Start(background.Done())
	shared.KubeSharedInformerFactory.Start(background.Done())
	select {}
}

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatalf("Cannot start cert-manager: %v", err)
	}
	return value
}
