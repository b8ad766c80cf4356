// Package tenure adds to etcd's Go client what a program needs from Tenure: locks and elections with fencing, service
// registration and discovery, a gRPC resolver, and typed configuration. They go on through outages, restores and
// rotated passwords.
//
// A [Client] is also an etcd client, for keys, transactions and watches. All methods are safe for concurrent use.
// Options are passed as a pointer, and nil selects the defaults.
package tenure

import (
	"cmp"
	"context"
	"log/slog"
	"strings"
	"sync"
	"time"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	clientv3 "go.etcd.io/etcd/client/v3"
	"go.uber.org/zap"
	"google.golang.org/grpc"
	"google.golang.org/grpc/backoff"
)

const (
	defaultTimeout = 10 * time.Second
	// How long Close waits for functions to return, and for their claims and instances to be removed.
	closeTimeout = 5 * time.Second
)

// Options say how to reach a cluster.
//
// If Endpoints is empty, the variables of the tenure command fill in what is missing: TENURE_ENDPOINTS,
// TENURE_NAMESPACE, TENURE_CA, TENURE_CERT, TENURE_KEY_FILE, TENURE_USER, TENURE_PASSWORD_FILE, TENURE_TOKEN and
// TENURE_TOKEN_FILE. Otherwise none of them is read, so that their credentials cannot go to another cluster.
// The same goes for TENURE_FENCE, whose fences are sent with writes to keys.
type Options struct {
	// Endpoints are the members, each as HOST, HOST:PORT, or such a URL. The default is 127.0.0.1:2379.
	Endpoints []string
	Namespace string
	// User logs in with either Password or PasswordFile. The file is read again when the members refuse its password.
	User, Password, PasswordFile string
	// Token or TokenFile take the place of a user. The file is read again when the members refuse its token.
	Token, TokenFile string
	// CAFile, CertFile and KeyFile are in PEM. Each turns TLS on, and is read again for every connection.
	CAFile, CertFile, KeyFile string
	// Timeout is how long this package's calls wait for a member to answer. The default is 10 s. It does not apply to
	// etcd's methods, which wait for as long as their context lasts.
	Timeout time.Duration
	// Logger gets warnings about outages and refused values. The default is [slog.Default].
	Logger *slog.Logger
	// Etcd can change the configuration of etcd's client before that is created.
	Etcd func(*clientv3.Config)

	inheritedFences string
}

// A Client is a connection to one namespace of a cluster.
type Client struct {
	*clientv3.Client

	// kv leaves the repeating of reads to call, which backs off.
	kv          clientv3.KV
	namespace   string
	timeout     time.Duration
	log         *slog.Logger
	credentials *credentials
	dialer      *dialer
	outcomes    outcomes

	// open ends when Close is called. The context of etcd's client ends later, once claims have been released.
	open       context.Context
	beginClose context.CancelFunc
	// closing keeps a task from starting once Close waits for them.
	closing sync.Mutex
	tasks   sync.WaitGroup
	close   func() error
}

// Connect checks the options and returns a client. It does not wait for a member, so it also succeeds during an outage.
func Connect(options *Options) (*Client, error) {
	o := orDefault(options)
	if err := o.complete(); err != nil {
		return nil, err
	}
	credentials, err := newCredentials(o)
	if err != nil {
		return nil, err
	}
	endpoints, usesTLS, err := parseEndpoints(o, credentials.current() != "")
	if err != nil {
		return nil, err
	}
	c := &Client{
		namespace:   cmp.Or(o.Namespace, "default"),
		timeout:     cmp.Or(o.Timeout, defaultTimeout),
		log:         cmp.Or(o.Logger, slog.Default()),
		credentials: credentials,
	}
	life, disconnect := context.WithCancel(context.Background())
	allowsPlainText := strings.Contains(strings.ToLower(strings.Join(o.Endpoints, ",")), "http://")
	isLocalOnly := credentials.current() != "" && !usesTLS && !allowsPlainText
	c.dialer = &dialer{client: c, life: life, isLocalOnly: isLocalOnly, hosts: map[string]*host{}}
	config := clientv3.Config{
		Endpoints: endpoints,
		// gRPC allows no shorter time. A call that waits finds a hung member sooner: see dialer.closeHungConnections.
		DialKeepAliveTime:    10 * time.Second,
		DialKeepAliveTimeout: 3 * time.Second,
		PermitWithoutStream:  true,
		BackoffWaitBetween:   retryDelay,
		Logger:               zap.NewNop(),
		DialOptions: []grpc.DialOption{
			grpc.WithContextDialer(c.dialer.dial),
			grpc.WithPerRPCCredentials(credentials),
			grpc.WithChainUnaryInterceptor(fenceWrites(o.inheritedFences), c.interceptCall),
			grpc.WithChainStreamInterceptor(c.interceptStream),
			// By default gRPC waits up to two minutes between attempts, and 20 s for a member that hangs.
			grpc.WithConnectParams(grpc.ConnectParams{
				Backoff:           backoff.Config{BaseDelay: retryDelay, Multiplier: 2, Jitter: 0.5, MaxDelay: retryDelayMax},
				MinConnectTimeout: 4 * time.Second,
			}),
		},
	}
	if usesTLS {
		transport, err := newTLSFiles(c, o)
		if err != nil {
			disconnect()
			return nil, err
		}
		config.DialOptions = append(config.DialOptions, grpc.WithTransportCredentials(transport))
	}
	if o.Etcd != nil {
		o.Etcd(&config)
	}
	if c.Client, err = clientv3.New(config); err != nil {
		disconnect()
		return nil, err
	}
	context.AfterFunc(c.Ctx(), disconnect)
	c.kv = clientv3.NewKVFromKVClient(pb.NewKVClient(c.ActiveConnection()), c.Client)
	c.open, c.beginClose = context.WithCancel(c.Ctx())
	c.close = sync.OnceValue(c.stopTasksAndDisconnect)
	return c, nil
}

// Close ends the contexts of all functions that hold a claim, releases the claims, removes the registered instances and
// disconnects. It waits at most 5 s for that. What is left then expires with its TTL.
func (c *Client) Close() error {
	return c.close()
}

func (c *Client) stopTasksAndDisconnect() error {
	c.closing.Lock()
	c.beginClose()
	c.closing.Unlock()
	done := make(chan struct{})
	go func() {
		c.tasks.Wait()
		close(done)
	}()
	waitFor(done, closeTimeout)
	return c.Client.Close()
}

// beginTask returns a context that Close also ends. Close waits until end is called.
func (c *Client) beginTask(parent context.Context) (ctx context.Context, end func(), err error) {
	c.closing.Lock()
	defer c.closing.Unlock()
	if c.open.Err() != nil {
		return nil, nil, ErrClosed
	}
	c.tasks.Add(1)
	ctx, cancel := context.WithCancelCause(parent)
	stop := context.AfterFunc(c.open, func() { cancel(ErrClosed) })
	return ctx, func() {
		stop()
		cancel(nil)
		c.tasks.Done()
	}, nil
}

// goUntilStopped runs f until stop or Close ends its context. stop waits for f to return.
func (c *Client) goUntilStopped(f func(context.Context)) (stop func(), err error) {
	ctx, cancel := context.WithCancelCause(context.Background())
	ctx, end, err := c.beginTask(ctx)
	if err != nil {
		cancel(nil)
		return nil, err
	}
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer end()
		f(ctx)
	}()
	return func() {
		cancel(ErrClosed)
		<-done
	}, nil
}

func orDefault[T any](options *T) (value T) {
	if options != nil {
		return *options
	}
	return value
}

func waitFor(done <-chan struct{}, timeout time.Duration) {
	select {
	case <-done:
	case <-time.After(timeout):
	}
}
