package tenure

import (
	"context"
	"fmt"
	"io"
	"log"
	"log/slog"
	"net"
	"net/http"
	"os"
	"os/exec"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"
)

const patience = 45 * time.Second

// TestMain starts the member that the examples use. With the argument `driver`, this is the scenarios' driver instead.
// Either way, it fails if a goroutine is left.
func TestMain(m *testing.M) {
	code := 0
	if os.Args[len(os.Args)-1] == "driver" {
		runDriver()
	} else {
		shared := startMember()
		os.Setenv("TENURE_ENDPOINTS", shared.address)
		code = m.Run()
		shared.remove()
	}
	if err := goleak.Find(); err != nil {
		log.Fatal(err)
	}
	os.Exit(code)
}

func must[T any](value T, err error) T {
	check(err)
	return value
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

type member struct {
	dir, address string
	flags        []string
	process      *exec.Cmd
}

// The ports are below those that the system gives to connections, so that none is taken before its member starts.
const firstPort = 28000

var portsTried atomic.Int32

func findFreeAddress() string {
	for {
		address := fmt.Sprint("127.0.0.1:", firstPort+portsTried.Add(1))
		if listener, err := net.Listen("tcp", address); err == nil {
			check(listener.Close())
			return address
		}
	}
}

func findBinary() string {
	if binary := os.Getenv("TENURE_BIN"); binary != "" {
		return binary
	}
	return must(exec.LookPath("tenure"))
}

func startMember(flags ...string) *member {
	m := &member{dir: must(os.MkdirTemp("", "tenure-go-")), address: findFreeAddress()}
	m.flags = append(flags, "--listen-client="+m.address, "--listen-peer="+findFreeAddress())
	m.start()
	return m
}

func newMember(t *testing.T, flags ...string) *member {
	t.Parallel()
	m := startMember(flags...)
	t.Cleanup(m.remove)
	return m
}

func (m *member) start() {
	m.process = exec.Command(findBinary(), append([]string{"serve"}, m.flags...)...)
	m.process.Dir, m.process.Env = m.dir, []string{"HOME=" + m.dir, "TENURE_LOG_LEVEL=error"}
	m.process.Stderr = os.Stderr
	check(m.process.Start())
	probe := http.Client{Transport: &http.Transport{DisableKeepAlives: true}}
	eventually("the member is ready", func() bool {
		response, err := probe.Get("http://" + m.address + "/readyz")
		return err == nil && response.Body.Close() == nil && response.StatusCode == http.StatusOK
	})
}

func (m *member) kill() {
	_ = m.process.Process.Signal(syscall.SIGKILL)
	_ = m.process.Wait()
}

func (m *member) remove() {
	m.kill()
	check(os.RemoveAll(m.dir))
}

func (m *member) command(program string, arguments ...string) *exec.Cmd {
	command := exec.Command(program, arguments...)
	command.Dir, command.Env = m.dir, []string{"HOME=" + m.dir, "PATH=" + os.Getenv("PATH"), "TENURE_ENDPOINTS=" + m.address}
	return command
}

// run runs the tenure command, which must succeed.
func (m *member) run(line string) string {
	output, err := m.command(findBinary(), strings.Fields(line)...).CombinedOutput()
	if err != nil {
		panic(fmt.Sprintf("tenure %s: %v: %s", line, err, output))
	}
	return string(output)
}

func (m *member) connect(t *testing.T, o Options) *Client {
	if o.Endpoints == nil {
		o.Endpoints = []string{m.address}
	}
	o.Logger = slog.New(slog.NewTextHandler(io.Discard, nil))
	client := must(Connect(&o))
	t.Cleanup(func() { _ = client.Close() })
	return client
}

func eventually(what string, condition func() bool) {
	for began := time.Now(); !condition(); time.Sleep(20 * time.Millisecond) {
		if time.Since(began) > patience {
			panic("it did not happen that " + what)
		}
	}
}

func doNothing(context.Context, *Claim) error { return nil }
