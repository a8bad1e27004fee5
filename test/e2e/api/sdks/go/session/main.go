// One session with the client that oapi-codegen generates.
package main

import (
	"bytes"
	"context"
	"fmt"
	"log"
	"os"
	"strings"
	"time"

	"example.com/deploy/skep"
)

const pause = 100 * time.Millisecond

func main() {
	client, err := skep.NewClientWithResponses(os.Getenv("SKEP_URL"))
	if err == nil {
		err = session(context.Background(), client)
	}
	if err != nil {
		log.Fatal(err)
	}
}

func session(ctx context.Context, client *skep.ClientWithResponses) error {
	swarm, err := client.SwarmInitWithResponse(ctx, skep.SwarmInitRequest{
		ListenAddr:    new("127.0.0.1:0"),
		AdvertiseAddr: new("127.0.0.1"),
	})
	if err != nil || swarm.JSON200 == nil {
		return failed(swarm, err)
	}
	secret, err := client.SecretCreateWithResponse(ctx, skep.SecretSpec{
		Name: new("password"),
		Data: new([]byte("hunter2")),
	})
	if err != nil || secret.JSON201 == nil {
		return failed(secret, err)
	}
	network, err := client.NetworkCreateWithResponse(ctx, skep.NetworkCreateRequest{
		Name:   new("backend"),
		Driver: new("overlay"),
	})
	if err != nil || network.JSON201 == nil {
		return failed(network, err)
	}

	file := skep.SecretReferenceFileTarget{Name: new("password"), UID: new("0"), GID: new("0"), Mode: new(int64(0o444))}
	created, err := client.ServiceCreateWithResponse(ctx, nil, skep.ServiceSpec{
		Name: new("web"),
		TaskTemplate: &skep.TaskSpec{
			ContainerSpec: &skep.ContainerSpec{
				Image:   new("busybox"),
				Labels:  &map[string]string{"skep.sim.log": "hello@50ms"},
				Secrets: &[]skep.SecretReference{{SecretID: &secret.JSON201.ID, SecretName: new("password"), File: &file}},
			},
			Networks: &[]skep.NetworkAttachmentConfig{{Target: &network.JSON201.Id}},
		},
	})
	if err != nil || created.JSON201 == nil {
		return failed(created, err)
	}
	id := created.JSON201.ID

	service, err := client.ServiceInspectWithResponse(ctx, id, nil)
	if err != nil || service.JSON200 == nil {
		return failed(service, err)
	}
	spec := service.JSON200.Spec
	spec.Mode = &skep.ServiceMode{Replicated: &skep.ReplicatedService{Replicas: new(int64(3))}}
	version := &skep.ServiceUpdateParams{Version: service.JSON200.Version.Index}
	updated, err := client.ServiceUpdateWithResponse(ctx, id, version, spec)
	if err != nil || updated.JSON200 == nil {
		return failed(updated, err)
	}
	stale, err := client.ServiceUpdateWithResponse(ctx, id, version, spec)
	if err != nil || stale.JSON500 == nil || !strings.Contains(stale.JSON500.Message, "update out of sequence") {
		return failed(stale, err)
	}

	filters := `{"service": ["web"], "desired-state": ["running"]}`
	for running := 0; running != 3; time.Sleep(pause) {
		tasks, err := client.TaskListWithResponse(ctx, &skep.TaskListParams{Filters: &filters})
		if err != nil || tasks.JSON200 == nil {
			return failed(tasks, err)
		}
		running = 0
		for _, task := range *tasks.JSON200 {
			if task.Status.State == skep.TaskStateRunning {
				running++
			}
		}
	}

	for said := false; !said; time.Sleep(pause) {
		logs, err := client.ServiceLogsWithResponse(ctx, id, &skep.ServiceLogsParams{Stdout: new(true), Tail: new("1")})
		if err != nil || logs.StatusCode() != 200 {
			return failed(logs, err)
		}
		said = bytes.Contains(logs.Body, []byte("hello"))
	}

	deleted, err := client.ServiceDeleteWithResponse(ctx, id)
	if err != nil || deleted.StatusCode() != 200 {
		return failed(deleted, err)
	}
	forgotten, err := client.SecretDeleteWithResponse(ctx, secret.JSON201.ID)
	if err != nil || forgotten.StatusCode() != 204 {
		return failed(forgotten, err)
	}
	left, err := client.ServiceListWithResponse(ctx, nil)
	if err != nil || left.JSON200 == nil || len(*left.JSON200) != 0 {
		return failed(left, err)
	}
	return deployAndRollBack(ctx, client)
}

func deployAndRollBack(ctx context.Context, client *skep.ClientWithResponses) error {
	deploy := func(labels map[string]string) (*skep.StackDeployResponse, error) {
		web := skep.ComposeService{Image: new("busybox"), Labels: &labels}
		model := skep.ComposeModel{Services: map[string]skep.ComposeService{"web": web}}
		return client.StackDeployWithResponse(ctx, "shop", &skep.StackDeployParams{Wait: new(true)}, model)
	}
	good, err := deploy(map[string]string{})
	if err != nil || good.JSON200 == nil || good.JSON200.Status != skep.DeploymentStatusConverged {
		return failed(good, err)
	}
	bad, err := deploy(map[string]string{"skep.sim.exit": "7@100ms"})
	if err != nil || bad.JSON200 == nil || bad.JSON200.Status != skep.DeploymentStatusFailed || *bad.JSON200.Cause.ExitCode != 7 {
		return failed(bad, err)
	}
	params := skep.StackRollbackParams{From: bad.JSON200.DeploymentId, To: *bad.JSON200.RollbackTo, Wait: new(true)}
	back, err := client.StackRollbackWithResponse(ctx, "shop", &params)
	if err != nil || back.JSON200 == nil || back.JSON200.Status != skep.DeploymentStatusConverged {
		return failed(back, err)
	}
	return nil
}

type answer interface {
	Status() string
	GetBody() []byte
}

// failed says what the daemon answered in place of what the session expects.
func failed(got answer, err error) error {
	if err != nil {
		return err
	}
	return fmt.Errorf("unexpected answer: %s: %s", got.Status(), got.GetBody())
}
