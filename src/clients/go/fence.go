package tenure

// This file sends writes that apply only under a condition. It must not know who holds what.

import (
	"context"
	"errors"
	"fmt"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	clientv3 "go.etcd.io/etcd/client/v3"
	"google.golang.org/grpc/codes"
)

// doFenced runs a transaction if the fence holds. It is repeated only after a member has said that it was not applied.
func (c *Client) doFenced(ctx context.Context, fence clientv3.Cmp, ops []clientv3.Op) (*clientv3.TxnResponse, error) {
	// An attempt gets the whole time, because it cannot be repeated after a timeout.
	limited, cancel := context.WithTimeout(clientv3.WithRequireLeader(ctx), c.timeout)
	defer cancel()
	answer, err := call(ctx, c, c.timeout, func(context.Context) (*clientv3.TxnResponse, error) {
		if limited.Err() != nil {
			return nil, limited.Err()
		}
		answer, err := c.Txn(limited).If(fence).Then(ops...).Commit()
		if err == nil && !answer.Succeeded {
			return nil, ErrFenced
		}
		if errors.Is(err, ErrFenced) {
			return nil, err
		}
		if code, _ := readStatus(err); err != nil && (!isFromMember(err) || code == codes.Internal || errors.Is(err, rpctypes.ErrTimeout)) {
			return nil, fmt.Errorf("%w: %w", ErrOutcomeUnknown, err)
		}
		return answer, err
	})
	return answer, explainDenial(err, "the rights to the keys in this fenced transaction")
}
