package tenure

// This file has the package's errors, and maps a member's answers to them. It must not know what is retried.

import (
	"errors"
	"fmt"
	"strings"

	"go.etcd.io/etcd/api/v3/v3rpc/rpctypes"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"
)

// Test for these errors with [errors.Is]. etcd's own methods return etcd's errors, or ErrFenced.
var (
	// ErrUnavailable means that no member has served the call in time. A fenced write was then not applied.
	ErrUnavailable = errors.New("tenure: unavailable")
	// ErrOutcomeUnknown means that a write may have been applied. Read the key to find out.
	ErrOutcomeUnknown = errors.New("tenure: the outcome of the write is unknown")
	// ErrFenced means that a lock, leadership or registration is no longer held.
	ErrFenced = errors.New("tenure: no longer held")
	// ErrHeld means that somebody else has the lock or the instance's name. See [HeldError].
	ErrHeld = errors.New("tenure: held by somebody else")
	// ErrDenied means that the credentials are wrong, or lack a permission.
	ErrDenied = errors.New("tenure: denied")
	// ErrInvalid means that an argument, a setting or a stored value cannot be used, or that the members have refused
	// the request for another reason, such as a schema, a guard or a limit.
	ErrInvalid = errors.New("tenure: invalid")
	// ErrNoNamespace means that the namespace does not exist.
	ErrNoNamespace = errors.New("tenure: no such namespace")
	// ErrClosed means that Close was called.
	ErrClosed = errors.New("tenure: closed")
)

var (
	errLoginRefused = fmt.Errorf("%w: the credentials were refused", ErrDenied)
	errMaintenance  = errors.New("tenure: in maintenance")
	errLeaseGone    = fmt.Errorf("%w: the lease has ended", ErrFenced)
)

// A HeldError is an [ErrHeld] that says more.
type HeldError struct {
	Name string
	// Owner is the host of an instance, or the owner of a lock that a Go program holds. Otherwise it is empty.
	Owner string
}

func (e *HeldError) Error() string {
	if e.Owner == "" {
		return fmt.Sprintf("tenure: %q is held by somebody else", e.Name)
	}
	return fmt.Sprintf("tenure: %q is held by %q", e.Name, e.Owner)
}

func (e *HeldError) Unwrap() error { return ErrHeld }

func invalidf(format string, arguments ...any) error {
	return fmt.Errorf("%w: %w", ErrInvalid, fmt.Errorf(format, arguments...))
}

// explainDenial says what the user must be allowed, which etcd's API does not.
func explainDenial(err error, format string, arguments ...any) error {
	if !errors.Is(err, rpctypes.ErrPermissionDenied) {
		return err
	}
	return fmt.Errorf("%w: the user needs %s", err, fmt.Sprintf(format, arguments...))
}

func isAny(err error, targets ...error) bool {
	for _, target := range targets {
		if errors.Is(err, target) {
			return true
		}
	}
	return false
}

// readStatus also reads the errors into which etcd's client turns the statuses that it knows.
func readStatus(err error) (code codes.Code, message string) {
	if known, ok := errors.AsType[rpctypes.EtcdError](err); ok {
		return known.Code(), known.Error()
	}
	found := status.Convert(err)
	return found.Code(), found.Message()
}

// isFromMember tells Tenure's answers from those of a proxy, and from broken connections. A message that gRPC finds too
// large counts as refused by a member.
func isFromMember(err error) bool {
	_, message := readStatus(err)
	return strings.HasPrefix(message, "etcdserver: ") || strings.Contains(message, " message larger than max")
}

func isMissingNamespace(message string) bool {
	return strings.Contains(message, "etcdserver: namespace ") && strings.HasSuffix(message, " does not exist")
}

// classify wraps the error of a request in the one of ours that says what to do about it.
func classify(err error) error {
	code, message := readStatus(err)
	known, class := rpctypes.Error(err), ErrInvalid
	switch {
	case err == nil || isAny(err, ErrOutcomeUnknown, ErrFenced):
		return err
	case isMissingNamespace(message):
		class = ErrNoNamespace
	case !isFromMember(err) || code == codes.Unavailable || code == codes.Internal || errors.Is(known, rpctypes.ErrTooManyRequests):
		class = ErrUnavailable
	case code == codes.Unauthenticated || isAny(known, rpctypes.ErrAuthFailed, rpctypes.ErrUserEmpty, rpctypes.ErrAuthOldRevision):
		class = errLoginRefused
	case errors.Is(known, rpctypes.ErrLeaseNotFound):
		class = errLeaseGone
	case strings.HasSuffix(message, " is in maintenance"):
		class = errMaintenance
	case code == codes.PermissionDenied:
		class = ErrDenied
	}
	return fmt.Errorf("%w: %w", class, known)
}
