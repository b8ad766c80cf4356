package tenure

// The driver for the scenarios in tests/clients, whose README defines its calls and events.

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"os"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"go.etcd.io/etcd/api/v3/mvccpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

type command struct {
	ID, Call, Key, Value, Via, Name, Owner, Address, Prefix, File string
	TTL                                                           time.Duration
	Wait                                                          *time.Duration
	Fails                                                         bool
	AllowEmpty                                                    bool `json:"allow_empty"`
}

type fields = map[string]any

// A handle is what later calls can do through an earlier one.
type handle struct {
	do      func(context.Context, ...clientv3.Op) (*clientv3.TxnResponse, error)
	release func()
	status  func() Status
}

type driver struct {
	*Client
	handles sync.Map
	// The lock or election of each lease.
	claims sync.Map
}

func runDriver() {
	d := &driver{}
	timeout := must(time.ParseDuration(os.Getenv("SCENARIO_TIMEOUT") + "s"))
	d.Client = must(Connect(&Options{Timeout: timeout, Etcd: func(config *clientv3.Config) {
		config.DialOptions = append(config.DialOptions,
			grpc.WithChainUnaryInterceptor(d.labelCall), grpc.WithChainStreamInterceptor(d.labelStream))
	}}))
	var calls sync.WaitGroup
	for input := json.NewDecoder(os.Stdin); input.More(); {
		var c command
		check(input.Decode(&c))
		c.TTL *= time.Second
		calls.Go(func() {
			if err := d.run(d.open, c); err != nil && d.open.Err() == nil {
				c.report("error", describeError(err))
			}
		})
	}
	_ = d.Close()
	calls.Wait()
}

func (c command) report(event string, more fields) {
	line := fields{"id": c.ID, "event": event}
	maps.Copy(line, more)
	must(os.Stdout.Write(append(must(json.Marshal(line)), '\n')))
}

func describeError(err error) fields {
	described := fields{"error": "Other", "message": err.Error()}
	for name, class := range map[string]error{
		"Held": ErrHeld, "Fenced": ErrFenced, "Unavailable": ErrUnavailable, "OutcomeUnknown": ErrOutcomeUnknown,
		"Denied": ErrDenied, "Invalid": ErrInvalid,
	} {
		if errors.Is(err, class) {
			described["error"] = name
		}
	}
	if held, ok := errors.AsType[*HeldError](err); ok {
		described["owner"] = held.Owner
	}
	return described
}

func (d *driver) run(ctx context.Context, c command) error {
	found, _ := d.handles.Load(c.Via)
	via, _ := found.(handle)
	limited, cancel := context.WithTimeout(ctx, d.timeout)
	defer cancel()
	switch c.Call {
	case "get":
		answer, err := d.Get(limited, c.Key)
		if err != nil {
			return classify(err)
		}
		result := fields{"value": nil}
		for _, kv := range answer.Kvs {
			result["value"] = string(kv.Value)
		}
		c.report("ok", result)
	case "put":
		if c.Via == "" {
			via.do = func(_ context.Context, ops ...clientv3.Op) (*clientv3.TxnResponse, error) {
				answer, err := d.Txn(limited).Then(ops...).Commit()
				return answer, classify(err)
			}
		}
		answer, err := via.do(ctx, clientv3.OpPut(c.Key, c.Value))
		if err != nil {
			return err
		}
		c.report("ok", fields{"revision": answer.Header.Revision})
	case "release":
		via.release()
		c.report("ok", nil)
	case "status":
		c.report("ok", fields{"current": via.status().Err == nil})
	case "lock", "elect":
		return d.hold(ctx, c)
	case "register":
		return d.register(ctx, c)
	case "watch":
		return d.watch(ctx, c)
	case "services":
		instances, err := d.Discover(ctx, c.Name)
		return reportValues(ctx, d, c, instances, err, func(list []Instance) fields {
			addresses := []string{}
			for _, instance := range list {
				addresses = append(addresses, instance.Address)
			}
			return fields{"addresses": addresses}
		})
	case "config":
		type settings struct {
			Color   *string
			Workers *int
		}
		config, err := d.Config(ctx, c.Prefix, &ConfigOptions[settings]{File: c.File, AllowEmpty: c.AllowEmpty, Check: func(s settings) error {
			if !c.AllowEmpty && (s.Color == nil || s.Workers == nil) {
				return errors.New("color or workers is missing")
			}
			return nil
		}})
		return reportValues(ctx, d, c, config, err, func(s settings) fields { return fields{"color": s.Color, "workers": s.Workers} })
	default:
		panic("the Go client has no call " + c.Call)
	}
	return nil
}

func reportValues[T any](ctx context.Context, d *driver, c command, live *Live[T], err error, describe func(T) fields) error {
	if err != nil {
		return err
	}
	d.handles.Store(c.ID, handle{status: live.Status})
	for value := range live.Values(ctx) {
		c.report("value", describe(value))
	}
	return nil
}

func (d *driver) hold(ctx context.Context, c command) error {
	released, release := context.WithCancelCause(context.Background())
	defer release(nil)
	done := make(chan struct{})
	defer close(done)
	work := func(ctx context.Context, claim *Claim) error {
		d.handles.Store(c.ID, handle{do: claim.Do, release: func() {
			release(ErrFenced)
			<-done
		}})
		c.report("held", fields{"token": claim.Token()})
		defer c.report("cancelled", nil)
		if c.Fails {
			other := must(Connect(&Options{Namespace: "missing"}))
			defer other.Close()
			_, err := other.Put(ctx, "key", "value")
			return err
		}
		select {
		case <-ctx.Done():
		case <-released.Done():
		}
		return nil
	}
	if c.Call == "elect" {
		return cmp.Or(d.Campaign(ctx, c.Name, c.Value, &CampaignOptions{TTL: c.TTL}, work), context.Cause(released))
	}
	options := &LockOptions{TTL: c.TTL, Owner: c.Owner}
	if c.Wait != nil {
		options.Wait = cmp.Or(*c.Wait*time.Second, NoWait)
	}
	return cmp.Or(d.Lock(ctx, c.Name, options, work), context.Cause(released))
}

func (d *driver) register(ctx context.Context, c command) error {
	registration, err := d.Register(ctx, c.Name, c.Address, &RegisterOptions{TTL: c.TTL})
	if err != nil {
		return err
	}
	d.handles.Store(c.ID, handle{do: registration.Do})
	for was := false; pause(ctx, 20*time.Millisecond); {
		if registration.IsRegistered() != was {
			was = !was
			c.report(map[bool]string{true: "held", false: "cancelled"}[was], nil)
		}
	}
	return nil
}

// watch shows what configuration and discovery are built on. It reports a listing of the same store as the changes that
// it brings, unless keys have vanished.
func (d *driver) watch(ctx context.Context, c command) error {
	var state fields
	f := &follower{client: d.Client, prefix: c.Prefix, reportOutage: func(error) {}}
	f.deliver = func(u update) {
		changes, listed := fields{}, fields{}
		for _, event := range u.events {
			key, value := string(event.Kv.Key), any(string(event.Kv.Value))
			if event.Type == mvccpb.Event_DELETE {
				value = nil
			}
			if listed[key] = value; state[key] != value {
				changes[key] = value
			}
		}
		if state == nil {
			c.report("open", nil)
		}
		hasVanished := false
		for key, value := range state {
			hasVanished = hasVanished || (value != nil && listed[key] == nil)
		}
		if u.isListing && (state == nil || u.isOtherStore || hasVanished) {
			state = listed
			c.report("snapshot", fields{"keys": listed})
		} else if len(changes) > 0 {
			maps.Copy(state, changes)
			c.report("change", fields{"keys": changes})
		}
	}
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	first := time.AfterFunc(d.timeout, func() { cancel(ErrUnavailable) })
	f.confirm = func(time.Time) { first.Stop() }
	return f.run(ctx)
}

// label adds a field that members ignore, with the HTTP request that does the same. The scenarios' faults select by that.
func (d *driver) label(method string, request any) any {
	line := "POST " + method
	switch r := request.(type) {
	case *pb.RangeRequest:
		line = "GET /v1/kv/" + string(r.Key)
	case *pb.LeaseKeepAliveRequest:
		line = "POST /v1/leases/"
	case *pb.LeaseRevokeRequest:
		claim, _ := d.claims.Load(r.ID)
		line = fmt.Sprint("DELETE /v1/", claim)
	case *pb.TxnRequest:
		for _, op := range r.Success {
			if put := op.GetRequestPut(); put != nil {
				line = "PUT /v1/kv/" + string(put.Key)
				if claim, ok := strings.CutPrefix(string(put.Key), "_tenure/"); ok {
					d.claims.Store(put.Lease, claim)
					line = "PUT /v1/" + claim
				}
			}
		}
	}
	labelled := proto.Clone(request.(proto.Message))
	tag := protowire.AppendTag(nil, 1000, protowire.BytesType)
	labelled.ProtoReflect().SetUnknown(protowire.AppendString(tag, "\n"+line+" HTTP/1.1\r\n"))
	return labelled
}

func (d *driver) labelCall(
	ctx context.Context, method string, request, reply any, conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption,
) error {
	return invoke(ctx, method, d.label(method, request), reply, conn, options...)
}

type labelledStream struct {
	grpc.ClientStream
	label func(any) any
}

func (s labelledStream) SendMsg(message any) error { return s.ClientStream.SendMsg(s.label(message)) }

func (d *driver) labelStream(
	ctx context.Context, description *grpc.StreamDesc, conn *grpc.ClientConn, method string, open grpc.Streamer, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	stream, err := open(ctx, description, conn, method, options...)
	return labelledStream{stream, func(message any) any { return d.label(method, message) }}, err
}
