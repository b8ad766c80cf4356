package tenure

// This file has what happens around every request, including those that a program makes with etcd's methods.

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	pb "go.etcd.io/etcd/api/v3/etcdserverpb"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

type unfencedKey struct{}

// withoutInheritedFences marks a write of a claim or a registration, which must work after an enclosing lock is lost.
func withoutInheritedFences(ctx context.Context) context.Context {
	return context.WithValue(ctx, unfencedKey{}, true)
}

// fenceWrites adds the fences to writes to keys, and reports a refusal as ErrFenced.
func fenceWrites(fences string) grpc.UnaryClientInterceptor {
	return func(
		ctx context.Context, method string, request, reply any,
		conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption,
	) error {
		if fences != "" && ctx.Value(unfencedKey{}) == nil && canWrite(request) {
			ctx = metadata.AppendToOutgoingContext(ctx, "tenure-fence", fences)
		}
		err := invoke(ctx, method, request, reply, conn, options...)
		if _, message := readStatus(err); strings.HasPrefix(message, "etcdserver: fenced: ") {
			return fmt.Errorf("%w: %w", ErrFenced, err)
		}
		return err
	}
}

func canWrite(request any) bool {
	switch request := request.(type) {
	case *pb.PutRequest, *pb.DeleteRangeRequest:
		return true
	case *pb.TxnRequest:
		return slices.ContainsFunc(slices.Concat(request.GetSuccess(), request.GetFailure()), func(op *pb.RequestOp) bool {
			return op.GetRequestPut() != nil || op.GetRequestDeleteRange() != nil || canWrite(op.GetRequestTxn())
		})
	}
	return false
}

func (c *Client) interceptCall(
	ctx context.Context, method string, request, reply any,
	conn *grpc.ClientConn, invoke grpc.UnaryInvoker, options ...grpc.CallOption,
) error {
	defer c.dialer.suspectIfSlow(conn).Stop()
	used := c.credentials.current()
	err := invoke(ctx, method, request, reply, conn, options...)
	if err == nil {
		return nil
	}
	// The file may change before the store does, so its content counts only once the old one is refused.
	if errors.Is(classify(err), errLoginRefused) {
		if rotated, ok := c.credentials.findRotated(used); ok {
			c.credentials.authorization.Store(rotated)
			err = invoke(ctx, method, request, reply, conn, options...)
		}
	}
	code, message := readStatus(err)
	if isMissingNamespace(message) {
		// The member calls that Unavailable, which etcd's client would repeat until the context ends.
		return status.Error(codes.NotFound, message)
	}
	if code == codes.Unauthenticated && used != "" {
		// etcd's client would repeat the call with the same token, if it knew the message.
		return status.Error(code, message+": it is wrong, revoked or expired")
	}
	if code == codes.Unavailable {
		c.recordFailure(errors.New(message))
	}
	return err
}

func (c *Client) interceptStream(
	ctx context.Context, description *grpc.StreamDesc, conn *grpc.ClientConn,
	method string, open grpc.Streamer, options ...grpc.CallOption,
) (grpc.ClientStream, error) {
	// A refusal would end the stream for good, so a call first finds out which credentials count.
	if _, ok := c.credentials.findRotated(c.credentials.current()); ok {
		limited, cancel := context.WithTimeout(ctx, c.timeout)
		defer cancel()
		_, _ = pb.NewLeaseClient(conn).LeaseTimeToLive(limited, &pb.LeaseTimeToLiveRequest{}, grpc.WaitForReady(true))
	}
	return open(ctx, description, conn, method, options...)
}
