package tenure

import (
	"bufio"
	"context"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"
	"unicode/utf16"

	clientv3 "go.etcd.io/etcd/client/v3"
	"go.etcd.io/etcd/client/v3/concurrency"
	"go.uber.org/zap"
)

func expectError(t *testing.T, err, class error, words string) {
	t.Helper()
	if !errors.Is(err, class) || !strings.Contains(err.Error(), words) {
		t.Errorf("expected %q with %q, got %v", class, words, err)
	}
}

func writeFile(dir, name, text string) string {
	check(os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600))
	return filepath.Join(dir, name)
}

func TestWrongSettingsAreRefused(t *testing.T) {
	for words, o := range map[string]Options{
		"unencrypted":         {Endpoints: []string{"10.0.0.1"}, Token: "s3cret"},
		"cannot name a user":  {Endpoints: []string{"ann:s3cret", "x@host"}},
		"expected HOST":       {Endpoints: []string{"host:0"}},
		"for all endpoints":   {Endpoints: []string{"http://a", "https://b"}},
		"at least one member": {Endpoints: []string{" "}},
		"exactly one of":      {Endpoints: []string{"localhost"}, User: "ann", Password: "s3cret", Token: "s3cret"},
		"no such file":        {Endpoints: []string{"localhost"}, TokenFile: "missing"},
		"no certificate":      {Endpoints: []string{"localhost"}, CAFile: "go.mod"},
	} {
		_, err := Connect(&o)
		if expectError(t, err, ErrInvalid, words); strings.Contains(err.Error(), "s3cret") {
			t.Error(err)
		}
	}
}

func TestEnvironmentCountsOnlyWithoutEndpoints(t *testing.T) {
	t.Setenv("TENURE_USER", "ann:a:b")
	fromEnvironment, named := Options{}, Options{Endpoints: []string{"other"}}
	check(errors.Join(fromEnvironment.complete(), named.complete()))
	if fromEnvironment.Password != "a:b" || named.User != "" {
		t.Errorf("got %+v and %+v", fromEnvironment, named)
	}
	t.Setenv("TENURE_NAMESPACE", "")
	_, err := Connect(nil)
	expectError(t, err, ErrInvalid, "TENURE_NAMESPACE is set but empty")
}

func TestInheritedFencesGoWithWritesToKeys(t *testing.T) {
	ctx, endpoints := t.Context(), os.Getenv("TENURE_ENDPOINTS")
	connect := func(o *Options) *Client {
		c := must(Connect(o))
		t.Cleanup(func() { _ = c.Close() })
		return c
	}
	var child *Client
	check(connect(nil).Lock(ctx, "outer", nil, func(ctx context.Context, outer *Claim) error {
		fence := "outer=" + strconv.FormatInt(outer.Token(), 10)
		t.Setenv("TENURE_FENCE", "a=1,b=1")
		t.Setenv("TENURE_FENCE_SCOPES", fence+"@default@"+endpoints+" a=1@team@"+endpoints+" b=1@default@other")
		if got := selectFences("hand=1, a=1,,hand=1,"+fence, "default@"+endpoints); got != "hand=1,"+fence {
			t.Error(got)
		}
		child = connect(nil)
		_, err := child.Put(ctx, "inherited", "held")
		return err
	}))
	get, put := clientv3.OpGet("inherited"), clientv3.OpPut("inherited", "lost")
	nest := func(op clientv3.Op) clientv3.Op { return clientv3.OpTxn(nil, nil, []clientv3.Op{op}) }
	for _, op := range []clientv3.Op{put, clientv3.OpDelete("inherited"), nest(nest(put))} {
		_, err := child.Do(ctx, op)
		expectError(t, err, ErrFenced, "outer")
	}
	must(child.Do(ctx, nest(get)))
	must(child.Register(ctx, "heir/1", "h:1", nil)).Close()
	check(child.Lock(ctx, "own", nil, func(ctx context.Context, own *Claim) error {
		if err := own.Put(ctx, "inherited", "lost"); !errors.Is(err, ErrFenced) || errors.Is(err, ErrOutcomeUnknown) {
			t.Error(err)
		}
		return nil
	}))
	must(connect(&Options{Endpoints: []string{endpoints}}).Do(ctx, put))
	check(os.Unsetenv("TENURE_FENCE"))
	must(connect(nil).Do(ctx, put))
}

func TestPasswordFileReadsTheSameHoweverItWasSaved(t *testing.T) {
	var wide []byte
	for _, unit := range utf16.Encode([]rune("\ufeffpäss word \r\n")) {
		wide = append(wide, byte(unit), byte(unit>>8))
	}
	want := must(newCredentials(Options{User: "ann", Password: "päss word "})).current()
	for _, text := range []string{"päss word ", "päss word \n\n \n", "\ufeffpäss word \r\n", string(wide)} {
		if must(newCredentials(Options{User: "ann", PasswordFile: writeFile(t.TempDir(), "p", text)})).current() != want {
			t.Errorf("%q", text)
		}
	}
}

func TestWrongCredentialsOrNamespaceFailAtOnce(t *testing.T) {
	m := newMember(t)
	m.run("--user root:a-long-password auth enable")
	for class, o := range map[error]Options{
		ErrDenied:       {User: "root", Password: "wrong"},
		errLoginRefused: {Token: "wrong"},
		ErrNoNamespace:  {User: "root", Password: "a-long-password", Namespace: "missing"},
	} {
		c := m.connect(t, o)
		expectError(t, c.Campaign(t.Context(), "e", "", nil, doNothing), class, "etcdserver")
		_, err := c.Discover(t.Context(), "web")
		expectError(t, err, class, "etcdserver")
	}
}

func TestLoginThatNamesANamespaceNeverLeadsToAnother(t *testing.T) {
	m := newMember(t)
	m.run("ns add team")
	m.run("--ns team user add ann:a-long-password --role root")
	config := clientv3.Config{Endpoints: []string{m.address}, Username: "ann@team", Password: "a-long-password", Logger: zap.NewNop()}
	if _, err := clientv3.New(config); err == nil || !strings.Contains(err.Error(), "authentication is off") {
		t.Fatal(err)
	}
	m.run("--user root:a-long-password auth enable")
	plain := must(clientv3.New(config))
	defer plain.Close()
	must(plain.Put(t.Context(), "key", "value"))
	m.run("--user root:a-long-password --ns team get key")
}

func TestSyncInANamespaceKeepsTheMembersOwnAddresses(t *testing.T) {
	m := newMember(t)
	m.run("ns add team")
	m.run("member add other http://" + findFreeAddress())
	members := must(m.connect(t, Options{Namespace: "team"}).MemberList(t.Context())).Members
	asked := 0
	for _, member := range members {
		if slices.Contains(member.ClientURLs, "http://"+m.address) {
			asked++
		}
	}
	if len(members) != 2 || asked != 1 {
		t.Error(members)
	}
}

func TestEtcdsOwnWatchSurvivesARotatedPassword(t *testing.T) {
	m := newMember(t)
	asRoot := "--user root:a-long-password "
	m.run(asRoot + "auth enable")
	m.run(asRoot + "user add app:first --role root")
	c := m.connect(t, Options{User: "app", PasswordFile: writeFile(m.dir, "password", "first")})
	changes := c.Watch(t.Context(), "key", clientv3.WithCreatedNotify())
	<-changes
	writeFile(m.dir, "password", "second")
	m.run(asRoot + "user passwd app:second")
	m.run(asRoot + "put key value")
	if change := <-changes; len(change.Events) != 1 {
		t.Fatal(change.Err())
	}
}

func TestTLSProblemIsNamed(t *testing.T) {
	m := newMember(t, "--tls-auto", "--tls-mode=prefer")
	trusting := m.connect(t, Options{CAFile: filepath.Join(m.dir, "tenure-data/tls/server.crt")})
	check(trusting.Lock(t.Context(), "l", nil, doNothing))
	other := m.connect(t, Options{Endpoints: []string{"https://" + m.address}, Timeout: 3 * time.Second})
	expectError(t, other.Lock(t.Context(), "l", nil, doNothing), ErrUnavailable, "certificate")
}

func TestLockWithANaturalNameExcludesTheCommandAndSatisfiesAGuard(t *testing.T) {
	m := newMember(t)
	m.run("guard app/ --lock deploy/100%")
	c := m.connect(t, Options{})
	check(c.Lock(t.Context(), "deploy/100%", &LockOptions{Owner: "ann"}, func(ctx context.Context, lock *Claim) error {
		output, err := m.command(findBinary(), "lock", "deploy/100%", "--try", "--", "true").CombinedOutput()
		if err == nil || !strings.Contains(m.run("lock ls"), "ann") {
			t.Errorf("%v: %s", err, output)
		}
		return lock.Put(ctx, "app/version", "v2")
	}))
	m.run("lock deploy/100% --wait 0s -- true")
}

func TestLockKeepsACounterExact(t *testing.T) {
	m := newMember(t)
	var workers sync.WaitGroup
	var tokens []int64
	var mu sync.Mutex
	for range 8 {
		c := m.connect(t, Options{})
		workers.Go(func() {
			for range 10 {
				check(c.Lock(t.Context(), "l", nil, func(ctx context.Context, lock *Claim) error {
					count := 0
					for _, kv := range must(c.Get(ctx, "count")).Kvs {
						count = must(strconv.Atoi(string(kv.Value)))
					}
					mu.Lock()
					tokens = append(tokens, lock.Token())
					mu.Unlock()
					must(c.Put(ctx, "count", strconv.Itoa(count+1)))
					return nil
				}))
			}
		})
	}
	workers.Wait()
	if count := strings.TrimSpace(m.run("get count")); count != "80" || !slices.IsSorted(tokens) {
		t.Error(count, tokens)
	}
}

func TestLockIsReleasedOnlyAfterItsWorkHasReturned(t *testing.T) {
	m := newMember(t)
	c, other := m.connect(t, Options{}), m.connect(t, Options{})
	ctx, cancel := context.WithCancel(t.Context())
	check(c.Lock(ctx, "l", &LockOptions{TTL: 3 * time.Second}, func(context.Context, *Claim) error {
		cancel()
		expectError(t, other.Lock(t.Context(), "l", &LockOptions{Wait: 4 * time.Second}, doNothing), ErrHeld, `"l"`)
		return nil
	}))
	func() {
		defer func() { _ = recover() }()
		_ = c.Lock(t.Context(), "l", nil, func(context.Context, *Claim) error { panic("in the work") })
	}()
	check(other.Lock(t.Context(), "l", &LockOptions{Wait: NoWait}, doNothing))
}

func TestLeaderStandsAgainAfterAnUnknownOutcomeButNotAfterABadWrite(t *testing.T) {
	terms := 0
	err := newMember(t).connect(t, Options{}).Campaign(t.Context(), "e", "", nil, func(ctx context.Context, me *Claim) error {
		if terms++; terms == 1 {
			return ErrOutcomeUnknown
		}
		return me.Put(ctx, "key", strings.Repeat("x", 3<<20))
	})
	if expectError(t, err, ErrInvalid, "larger than max"); terms != 2 {
		t.Error(terms)
	}
}

func TestNobodyGetsALockRightAfterARestore(t *testing.T) {
	m := newMember(t)
	m.run("snapshot save saved")
	m.kill()
	check(os.RemoveAll(filepath.Join(m.dir, "tenure-data")))
	m.run("snapshot restore saved --data-dir tenure-data")
	m.start()
	expectError(t, m.connect(t, Options{}).Lock(t.Context(), "l", &LockOptions{Wait: NoWait}, doNothing), ErrHeld, "")
}

func TestEtcdsMutexKeepsItsPlaceThroughARestore(t *testing.T) {
	m := newMember(t)
	m.run("put color blue")
	m.run("snapshot save saved")
	c := m.connect(t, Options{})
	newMutex := func() *concurrency.Mutex {
		return concurrency.NewMutex(must(concurrency.NewSession(c.Client)), "/locks/job")
	}
	holder, waiter := newMutex(), newMutex()
	check(holder.Lock(t.Context()))
	locked := make(chan error, 1)
	go func() { locked <- waiter.Lock(t.Context()) }()
	isWatching := func() bool { return strings.Contains(m.run("status -o json"), `"watchers":1`) }
	eventually("the waiter watches", isWatching)

	m.run("snapshot restore saved --confirm tenure")
	// After the restart, the client resumes its watch at a revision from before the restore.
	m.kill()
	m.start()
	eventually("it watches again", isWatching)
	check(holder.Unlock(t.Context()))
	check(<-locked)
}

func TestCloseEndsAndRemovesEverything(t *testing.T) {
	m := newMember(t)
	c := m.connect(t, Options{})
	must(c.Register(t.Context(), "web/1", "a:80", nil))
	web := must(c.Discover(t.Context(), "web"))
	leading := make(chan struct{})
	var running sync.WaitGroup
	running.Go(func() {
		expectError(t, c.Campaign(t.Context(), "e", "", nil, func(ctx context.Context, _ *Claim) error {
			close(leading)
			<-ctx.Done()
			return context.Cause(ctx)
		}), ErrClosed, "")
	})
	running.Go(func() {
		for range web.Values(t.Context()) {
		}
	})
	<-leading
	check(c.Close())
	running.Wait()
	if leases := must(m.connect(t, Options{}).Leases(t.Context())).Leases; len(leases) > 0 {
		t.Error(leases)
	}
	expectError(t, c.Lock(t.Context(), "l", nil, doNothing), ErrClosed, "")
	expectError(t, web.Status().Err, ErrClosed, "")
}

func TestNameOfALivingInstanceIsNotTaken(t *testing.T) {
	m := newMember(t)
	c := m.connect(t, Options{})
	first := must(c.Register(t.Context(), "web/1", "a:80", nil))
	_, err := c.Register(t.Context(), "web/1", "b:80", &RegisterOptions{Wait: NoWait})
	expectError(t, err, ErrHeld, must(os.Hostname()))
	time.AfterFunc(300*time.Millisecond, first.Close)
	must(c.Register(t.Context(), "web/1", "b:80", nil))
	if shown := m.run("discover web"); !strings.Contains(shown, "b:80") {
		t.Error(shown)
	}
}

func TestConfigKeepsItsLastGoodValueAndSaysWhy(t *testing.T) {
	m := newMember(t)
	type settings struct{ Workers int }
	c, file := m.connect(t, Options{}), filepath.Join(m.dir, "app.json")
	_, err := c.Config[settings](t.Context(), "app/", nil)
	expectError(t, err, ErrInvalid, "no keys")
	m.run("put app/workers 4")
	_, err = c.Config(t.Context(), "app/", &ConfigOptions[settings]{File: filepath.Join(m.dir, "missing/app.json")})
	expectError(t, err, ErrInvalid, "writable directory")

	config := must(c.Config(t.Context(), "app/", &ConfigOptions[settings]{File: file}))
	m.run("put app/workers many")
	eventually("it is refused", func() bool { return errors.Is(config.Status().Err, ErrInvalid) })
	restarted := must(c.Config(t.Context(), "app/", &ConfigOptions[settings]{File: file}))
	if config.Value().Workers != 4 || restarted.Value().Workers != 4 || must(os.Stat(file)).Mode() != 0o600 {
		t.Error(config.Value(), restarted.Value())
	}
	m.kill()
	eventually("it notices", func() bool { return errors.Is(config.Status().Err, ErrUnavailable) })
	m.start()
	m.run("put app/workers 8")
	eventually("it follows", func() bool { return restarted.Value().Workers == 8 && config.Status().Err == nil })
}

func TestConfigThatIsFarBehindSkipsToTheNewestValue(t *testing.T) {
	const count = 60
	c, written, checks := newMember(t).connect(t, Options{}), make(chan struct{}), 0
	check := func(keys map[string]int) error {
		if checks++; len(keys) > 1 {
			<-written
		}
		return nil
	}
	must(c.Put(t.Context(), "app/0", "0"))
	config := must(c.Config(t.Context(), "app/", &ConfigOptions[map[string]int]{Check: check}))
	for number := 1; number < count; number++ {
		must(c.Put(t.Context(), "app/"+strconv.Itoa(number), "0"))
	}
	close(written)
	eventually("it has all keys", func() bool { return len(config.Value()) == count })
	if checks > count-responsesBeforeMerge {
		t.Errorf("%d values were built for %d changes", checks, count)
	}
}

const pythonCandidate = `
import sys, time
from tenure import Tenure

def lead(me):
    print("leading", flush=True)
    sys.stdin.readline()

with Tenure() as t, t.register("web/python", "http://python:80"):
    while len(found := t.services("web").value) < 3:
        time.sleep(0.1)
    print(*(one.address for one in found), flush=True)
    t.elect("scheduler", value="python").run(lead)
    sys.stdin.readline()
`

func TestGoPythonAndTheCommandExcludeAndFindEachOther(t *testing.T) {
	python := os.Getenv("TENURE_PYTHON")
	if python == "" {
		t.Skip("TENURE_PYTHON must name a Python that has Tenure's client")
	}
	m := newMember(t)
	start := func(program string, arguments ...string) (readLine func() string, sendLine func()) {
		process := m.command(program, arguments...)
		output, input := bufio.NewScanner(must(process.StdoutPipe())), must(process.StdinPipe())
		process.Stderr = os.Stderr
		check(process.Start())
		t.Cleanup(func() {
			_ = process.Process.Signal(syscall.SIGTERM)
			_ = process.Wait()
		})
		return func() string { output.Scan(); return output.Text() }, func() { must(input.Write([]byte("\n"))) }
	}
	c := m.connect(t, Options{})
	expectQueue := func(values string) {
		eventually("the queue is "+values, func() bool {
			var queue []string
			byAge := clientv3.WithSort(clientv3.SortByCreateRevision, clientv3.SortAscend)
			for _, kv := range must(c.Get(t.Context(), "_tenure/elections/", clientv3.WithPrefix(), byAge)).Kvs {
				queue = append(queue, string(kv.Value))
			}
			return strings.Join(queue, " ") == values
		})
	}
	leads, resign := make(chan struct{}, 2), make(chan struct{})
	var campaigns sync.WaitGroup
	defer campaigns.Wait()
	stand := func() {
		check(c.Campaign(t.Context(), "scheduler", "go", nil, func(context.Context, *Claim) error {
			leads <- struct{}{}
			<-resign
			return nil
		}))
	}
	campaigns.Go(stand)
	<-leads

	must(c.Register(t.Context(), "web/go", "http://go:80", nil))
	start(findBinary(), "register", "web/command", "http://command:80")
	readPython, tellPython := start(python, "-c", pythonCandidate)
	all := "http://command:80 http://go:80 http://python:80"
	if found := readPython(); found != all {
		t.Errorf("Python has found %q", found)
	}
	var found []string
	for _, instance := range must(c.Discover(t.Context(), "web")).Value() {
		found = append(found, instance.Address)
	}
	if shown := strings.Fields(m.run("discover web -o value")); strings.Join(found, " ") != all || !slices.Equal(shown, found) {
		t.Errorf("Go has found %q, and the command %q", found, shown)
	}

	expectQueue("go python")
	readCommand, tellCommand := start(findBinary(), "elect", "scheduler", "--value", "command", "--once", "--", "sh", "-c", "echo leading; read line")
	expectQueue("go python command")
	resign <- struct{}{}
	campaigns.Go(stand)
	for _, turn := range []struct {
		queue string
		read  func() string
		tell  func()
	}{{"python command go", readPython, tellPython}, {"command go", readCommand, tellCommand}} {
		expectQueue(turn.queue)
		if turn.read() != "leading" || len(leads) > 0 {
			t.Errorf("the wrong one leads in the queue %q", turn.queue)
		}
		turn.tell()
	}
	<-leads
	close(resign)
}
