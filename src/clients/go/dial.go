package tenure

// This file opens connections for gRPC, and closes those that hang. gRPC takes turns among the open ones.

import (
	"context"
	"fmt"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	health "google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/peer"
	"google.golang.org/grpc/status"
)

const (
	// A request that takes this long has the connections checked.
	suspectAfter  = time.Second
	probeTimeout  = 1500 * time.Millisecond
	lookUpTimeout = 15 * time.Second
)

type dialer struct {
	client *Client
	// life ends when the client has disconnected.
	life context.Context
	// isLocalOnly keeps a secret from going to another host unencrypted, after the endpoints have been changed.
	isLocalOnly bool
	// Each open *connection, by describeConnection.
	connections sync.Map
	isProbing   atomic.Bool

	mu    sync.Mutex
	hosts map[string]*host
}

type host struct {
	addresses []string
	dials     int
	// lookUp is closed when the running look-up ends. It is nil if there is none.
	lookUp chan struct{}
	err    error
}

type connection struct {
	net.Conn
	dialer *dialer
	reads  atomic.Int64
}

func describeConnection(local, remote net.Addr) string {
	return local.String() + " " + remote.String()
}

func (c *connection) Read(buffer []byte) (int, error) {
	defer c.reads.Add(1)
	return c.Conn.Read(buffer)
}

func (c *connection) Close() error {
	c.dialer.connections.CompareAndDelete(describeConnection(c.LocalAddr(), c.RemoteAddr()), c)
	return c.Conn.Close()
}

// dial begins with another address of the host each time, because one name may stand for all members.
func (d *dialer) dial(ctx context.Context, endpoint string) (net.Conn, error) {
	name, port, _ := net.SplitHostPort(endpoint)
	if d.isLocalOnly && !isLocalHost(name) {
		return nil, fmt.Errorf("refusing to send credentials to %s unencrypted", endpoint)
	}
	addresses, first, err := d.resolve(ctx, name)
	for i := range addresses {
		var opened net.Conn
		address := net.JoinHostPort(addresses[(first+i)%len(addresses)], port)
		if opened, err = new(net.Dialer).DialContext(ctx, "tcp", address); err == nil {
			tracked := &connection{Conn: opened, dialer: d}
			d.connections.Store(describeConnection(opened.LocalAddr(), opened.RemoteAddr()), tracked)
			return tracked, nil
		}
	}
	d.client.recordFailure(err)
	return nil, err
}

// resolve returns the last known addresses at once, and looks them up again for the next dial. So name servers that
// fail or are slow keep only a new client from connecting.
func (d *dialer) resolve(ctx context.Context, name string) (addresses []string, first int, err error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.hosts[name] == nil {
		d.hosts[name] = &host{}
	}
	h := d.hosts[name]
	if h.lookUp == nil {
		h.lookUp = make(chan struct{})
		go d.lookUp(name, h)
	}
	if done := h.lookUp; len(h.addresses) == 0 {
		d.mu.Unlock()
		select {
		case <-done:
		case <-ctx.Done():
		}
		d.mu.Lock()
	}
	h.dials++
	if err = ctx.Err(); err == nil {
		err = h.err
	}
	return h.addresses, h.dials - 1, err
}

func (d *dialer) lookUp(name string, h *host) {
	ctx, cancel := context.WithTimeout(d.life, lookUpTimeout)
	defer cancel()
	found, err := net.DefaultResolver.LookupHost(ctx, name)
	d.mu.Lock()
	defer d.mu.Unlock()
	if h.err = err; err == nil {
		h.addresses = found
	}
	close(h.lookUp)
	h.lookUp = nil
}

// suspectIfSlow has the connections checked, unless the timer is stopped soon.
func (d *dialer) suspectIfSlow(conn *grpc.ClientConn) *time.Timer {
	return time.AfterFunc(suspectAfter, func() { d.closeHungConnections(conn) })
}

// closeHungConnections sends health checks, which a running member answers at once, and closes each connection that
// stays silent. Its requests then fail, and can be repeated. Keep-alives take 13 s for that, longer than many a lease.
func (d *dialer) closeHungConnections(conn *grpc.ClientConn) {
	if !d.isProbing.CompareAndSwap(false, true) {
		return
	}
	defer d.isProbing.Store(false)
	ctx, cancel := context.WithTimeout(d.life, probeTimeout)
	defer cancel()
	reads := map[any]int64{}
	for key, open := range d.connections.Range {
		reads[key] = open.(*connection).reads.Load()
	}
	var probes sync.WaitGroup
	// Other requests take turns too, so there are two probes for each connection.
	for range 2 * len(reads) {
		probes.Go(func() {
			var asked peer.Peer
			_, err := health.NewHealthClient(conn).Check(ctx, &health.HealthCheckRequest{}, grpc.Peer(&asked))
			if status.Code(err) != codes.DeadlineExceeded || asked.LocalAddr == nil {
				return
			}
			key := describeConnection(asked.LocalAddr, asked.Addr)
			if open, ok := d.connections.Load(key); ok && open.(*connection).reads.Load() == reads[key] {
				_ = open.(*connection).Close()
			}
		})
	}
	probes.Wait()
	// This limits how often slow members are probed.
	<-ctx.Done()
}
