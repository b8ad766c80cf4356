// This program tests the Go client that oapi-codegen generates. It calls the node at TENURE_URL.
package main

import (
	"bytes"
	"context"
	"log"
	"net/http"
	"os"
	"time"

	"generators/tenure"
)

func main() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	client := must(tenure.NewClientWithResponses(os.Getenv("TENURE_URL")))
	checkValues(ctx, client)
	checkWatch(ctx, client)
	checkLock(ctx, client)
	checkLockLoop(ctx, client)
}

func checkValues(ctx context.Context, client *tenure.ClientWithResponses) {
	const key = "go/a b/value"
	expectValue := func(want []byte) {
		read := must(client.KvGetWithResponse(ctx, key, nil))
		expect(read.StatusCode() == http.StatusOK && bytes.Equal(read.Body, want), read.Body)
	}

	created := must(client.KvPutWithTextBodyWithResponse(ctx, key, nil, "grüße"))
	expect(created.JSON201 != nil && *created.JSON201.Key == key, created.Body)
	expectValue([]byte("grüße"))

	binary := []byte{0, 0xff, 0xfe, '\n'}
	updated := must(client.KvPutWithBodyWithResponse(ctx, key, nil, "application/octet-stream", bytes.NewReader(binary)))
	expect(updated.JSON200 != nil && must(updated.JSON200.AsPutResult()).Version == 2, updated.Body)
	expectValue(binary)

	must(client.KvPutWithResponse(ctx, key, nil, map[string]int{"pool": 5}))
	expectValue([]byte(`{"pool":5}`))

	missing := must(client.KvGetWithResponse(ctx, "go/missing", nil))
	problem := missing.ApplicationproblemJSON404
	expect(problem != nil && problem.Code == "key-not-found", missing.Body)
	head := must(client.KvHeadWithResponse(ctx, "go/missing", nil))
	expect(head.StatusCode() == http.StatusNotFound, []byte(head.Status()))
}

func checkWatch(ctx context.Context, client *tenure.ClientWithResponses) {
	const key = "go/watched"
	before := must(client.KvPutWithTextBodyWithResponse(ctx, key, nil, "old"))
	expect(before.JSON201 != nil, before.Body)

	wait := "10s"
	params := tenure.WatchParams{Key: &[]string{key}, After: &before.JSON201.Revision, Wait: &wait}
	pending := make(chan *tenure.WatchResponse)
	go func() { pending <- must(client.WatchWithResponse(ctx, &params)) }()
	must(client.KvPutWithTextBodyWithResponse(ctx, key, nil, "new"))

	poll := <-pending
	expect(poll.JSON200 != nil && len(poll.JSON200.Events) == 1, poll.Body)
	event := poll.JSON200.Events[0]
	expect(event.Type == "put" && *event.Key == key && *event.Value == "new", poll.Body)
}

func checkLock(ctx context.Context, client *tenure.ClientWithResponses) {
	ttl := "60s"
	acquire := func(owner string) *tenure.LockAcquireResponse {
		params := tenure.LockAcquireParams{Ttl: &ttl}
		return must(client.LockAcquireWithResponse(ctx, "go", &params, tenure.LockAcquire{Owner: &owner}))
	}

	first := acquire("first")
	expect(first.JSON200 != nil && first.JSON200.State == "held", first.Body)

	conflict := acquire("second")
	problem := conflict.ApplicationproblemJSON409
	expect(problem != nil && problem.Code == "lock-held", conflict.Body)
	expect(*must(problem.Holder.AsClaim()).Owner == "first", conflict.Body)

	released := must(client.LockReleaseWithResponse(ctx, "go", first.JSON200.Lease, nil))
	expect(released.JSON200 != nil && bool(released.JSON200.Released), released.Body)

	second := acquire("second")
	expect(second.JSON200 != nil && second.JSON200.Token > first.JSON200.Token, second.Body)
}

func checkLockLoop(ctx context.Context, client *tenure.ClientWithResponses) {
	const name, key = "go-loop", "go/guarded/value"
	guard := must(client.KvPutWithTextBodyWithResponse(ctx, "_tenure/guards/go/guarded/", nil, name))
	expect(guard.JSON201 != nil, guard.Body)

	ttl := "60s"
	claim := func(id string, token *int64) *tenure.LockClaimPutResponse {
		params := tenure.LockClaimPutParams{Ttl: &ttl, Token: token}
		return must(client.LockClaimPutWithResponse(ctx, name, id, &params, tenure.LockClaimPut{}))
	}

	first := claim("first", nil)
	held := first.JSON200
	expect(held != nil && held.Token != nil && held.Fence != nil, first.Body)

	waiting := claim("second", nil)
	expect(waiting.JSON202 != nil && waiting.JSON202.Fence == nil, waiting.Body)

	unfenced := must(client.KvPutWithTextBodyWithResponse(ctx, key, nil, "1"))
	problem := unfenced.ApplicationproblemJSON428
	expect(problem != nil && problem.Code == "fence-required", unfenced.Body)
	fenced := must(client.KvPutWithTextBodyWithResponse(ctx, key, &tenure.KvPutParams{TenureFence: held.Fence}, "1"))
	expect(fenced.JSON201 != nil, fenced.Body)

	renewed := claim("first", held.Token)
	expect(renewed.JSON200 != nil && *renewed.JSON200.Fence == *held.Fence, renewed.Body)

	released := must(client.LockReleaseWithResponse(ctx, name, "first", nil))
	expect(released.JSON200 != nil, released.Body)
	lost := claim("first", held.Token)
	problem = lost.ApplicationproblemJSON409
	expect(problem != nil && problem.Code == "claim-lost", lost.Body)
}

// must panics on an error, so that the stack trace shows which call failed.
func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func expect(ok bool, response []byte) {
	if !ok {
		log.Panicf("unexpected response: %q", response)
	}
}
