import static java.nio.charset.StandardCharsets.UTF_8;

import io.etcd.jetcd.ByteSequence;
import io.etcd.jetcd.Client;
import io.etcd.jetcd.ClientBuilder;
import io.etcd.jetcd.Watch;
import io.etcd.jetcd.op.Cmp;
import io.etcd.jetcd.op.CmpTarget;
import io.etcd.jetcd.op.Op;
import io.etcd.jetcd.options.GetOption;
import io.etcd.jetcd.options.PutOption;
import java.io.File;
import java.util.ArrayList;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CountDownLatch;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.Future;
import java.util.concurrent.TimeUnit;
import java.util.concurrent.TimeoutException;

/**
 * Tests an endpoint with jetcd, which opens a stream for each watch and each pending lock request.
 * Uses TLS if ETCDCTL_CACERT, ETCDCTL_CERT and ETCDCTL_KEY name the certificate and key files.
 */
public final class Clients {
  private static final String PREFIX = "java/" + ProcessHandle.current().pid() + "/";

  /** More streams than servers allow on one connection by default. */
  private static final int MANY = 300;

  private Clients() {}

  /** Runs all checks. The only argument is the endpoint, as HOST:PORT. */
  public static void main(String[] arguments) throws Exception {
    try (Client client = connect(arguments[0])) {
      keysAndLeases(client);
      watches(client);
      locks(client);
    }
    System.out.println("jetcd: all as expected");
  }

  private static Client connect(String endpoint) throws Exception {
    String authority = System.getenv("ETCDCTL_CACERT");
    if (authority == null) {
      return Client.builder().endpoints("http://" + endpoint).build();
    }
    File certificate = new File(System.getenv("ETCDCTL_CERT"));
    File key = new File(System.getenv("ETCDCTL_KEY"));
    ClientBuilder builder = Client.builder().endpoints("https://" + endpoint);
    return builder
        .sslContext(ssl -> ssl.trustManager(new File(authority)).keyManager(certificate, key))
        .build();
  }

  private static void keysAndLeases(Client client) throws Exception {
    ByteSequence key = bytes(PREFIX + "a");
    done(client.getKVClient().put(key, bytes("1")));
    var absent = new Cmp(key, Cmp.Op.EQUAL, CmpTarget.version(0));
    var create = Op.put(key, bytes("2"), PutOption.DEFAULT);
    var made = done(client.getKVClient().txn().If(absent).Then(create).commit());
    check(!made.isSucceeded(), "a key was created twice");
    long lease = done(client.getLeaseClient().grant(60)).getID();
    PutOption leased = PutOption.builder().withLeaseId(lease).build();
    done(client.getKVClient().put(bytes(PREFIX + "leased"), bytes("x"), leased));
    check(done(client.getLeaseClient().keepAliveOnce(lease)).getTTL() == 60, "keep-alive");
    GetOption all = GetOption.builder().isPrefix(true).build();
    check(done(client.getKVClient().get(bytes(PREFIX), all)).getCount() == 2, "two keys");
    done(client.getLeaseClient().revoke(lease));
    check(done(client.getKVClient().get(bytes(PREFIX), all)).getCount() == 1, "one key is left");
  }

  private static void watches(Client client) throws Exception {
    CountDownLatch told = new CountDownLatch(MANY);
    List<Watch.Watcher> watchers = new ArrayList<>();
    long next = done(client.getKVClient().get(bytes(PREFIX))).getHeader().getRevision() + 1;
    var from = io.etcd.jetcd.options.WatchOption.builder().withRevision(next).build();
    for (int at = 0; at < MANY; at++) {
      var key = bytes(PREFIX + "watched");
      watchers.add(client.getWatchClient().watch(key, from, answer -> told.countDown()));
    }
    done(client.getKVClient().put(bytes(PREFIX + "watched"), bytes("1")));
    check(told.await(30, TimeUnit.SECONDS), told.getCount() + " watches were told nothing");
    watchers.forEach(Watch.Watcher::close);
  }

  /** Checks that a holder can unlock while many requests wait on the same connection. */
  private static void locks(Client client) throws Exception {
    ByteSequence name = bytes(PREFIX + "lock");
    long lease = done(client.getLeaseClient().grant(60)).getID();
    ByteSequence held = done(client.getLockClient().lock(name, lease)).getKey();
    List<Long> leases = new ArrayList<>();
    List<CompletableFuture<io.etcd.jetcd.lock.LockResponse>> waiting = new ArrayList<>();
    for (int at = 0; at < MANY; at++) {
      leases.add(done(client.getLeaseClient().grant(60)).getID());
      waiting.add(client.getLockClient().lock(name, leases.get(at)));
    }
    done(client.getLockClient().unlock(held));
    // Waiters get the lock in the order in which their requests arrived, so any may be first.
    var first = CompletableFuture.anyOf(waiting.toArray(CompletableFuture[]::new));
    done(first);
    long holders = waiting.stream().filter(CompletableFuture::isDone).count();
    check(holders == 1, holders + " hold one lock");
    for (long each : leases) {
      done(client.getLeaseClient().revoke(each));
    }
  }

  private static ByteSequence bytes(String text) {
    return ByteSequence.from(text, UTF_8);
  }

  private static <T> T done(Future<T> answer)
      throws InterruptedException, ExecutionException, TimeoutException {
    return answer.get(30, TimeUnit.SECONDS);
  }

  private static void check(boolean holds, String what) {
    if (!holds) {
      throw new IllegalStateException("not as expected: " + what);
    }
  }
}
