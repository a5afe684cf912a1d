import { describe, expect, test } from 'vitest';
import { memoryCluster } from '../../../../test/support/rpc/cluster.ts';
import {
  a,
  b,
  byteStream,
  bytesOf,
  echo,
  textOf,
  w,
  waitForDelivery,
} from '../../../../test/support/rpc/sample-methods.ts';
import { TestLink } from '../../../../test/support/rpc/test-link.ts';
import type { NodeId } from '../../../model/index.ts';
import { featureLevels } from '../../../model/index.ts';
import { rpcError } from '../../errors.ts';
import type { Network, PeerLink } from './network.ts';
import { REPEAT_AFTER_MS } from './rejection-log.ts';

const LEVELS = `${featureLevels.OldestLevel} to ${featureLevels.NewestLevel}`;
const x = bytesOf('x');

function managers() {
  const cluster = memoryCluster({ a: 'manager', b: 'manager', w: 'worker' });
  const [server, client] = [cluster.node('a'), cluster.node('b')];
  server.handleCall(echo, (request) => request);
  server.handleStream(byteStream, async (stream) => {
    for await (const message of stream) await stream.send(message);
  });
  return { ...cluster, server, client };
}

/** Wraps a network to count dials and to fail them while `isPartitioned` is set. */
function instrument(network: Network) {
  const dials: number[] = [];
  const probe = { isPartitioned: false, dials, network: {} as Network };
  const dial = async (address: string, signal: AbortSignal): Promise<PeerLink> => {
    dials.push(dials.length);
    if (probe.isPartitioned) throw new Error('no route');
    return await network.dial(address, signal);
  };
  probe.network = { dial };
  return probe;
}

describe('authorization', () => {
  test("rejects a worker's call to a manager-only method and logs the caller, address, method and reason", async () => {
    const { node, rejections } = managers();
    const stream = await node('w').open(a, byteStream, x);
    await expect(stream.receive()).rejects.toThrow('test.talk may be called by manager, not by worker');
    expect(rejections).toEqual([
      {
        nodeId: 'w',
        address: 'w',
        method: 'test.talk',
        code: 'method-forbidden',
        reason: 'test.talk may be called by manager, not by worker',
      },
    ]);
  });

  test("uses the node's current role, not its role when it connected", async () => {
    const { client, roles } = managers();
    expect(textOf(await client.call(a, echo, x))).toBe('x');
    delete roles.b;
    await expect(client.call(a, echo, x)).rejects.toThrow('test.echo may be called by manager, worker, not by removed');
    roles.b = 'worker';
    expect(textOf(await client.call(a, echo, x))).toBe('x');
    await expect((await client.open(a, byteStream, x)).receive()).rejects.toMatchObject({ code: 'method-forbidden' });
  });

  test('rejects unknown methods and calls on the wrong channel', async () => {
    const { client, rejections } = managers();
    await expect(client.call(a, { ...echo, name: 'test.other' }, x)).rejects.toMatchObject({ code: 'method-unknown' });
    await expect(client.call(a, { ...echo, channel: 'bulk' }, x)).rejects.toMatchObject({
      code: 'method-wrong-channel',
    });
    expect(rejections.map(({ code }) => code)).toEqual(['method-unknown', 'method-wrong-channel']);
  });

  test('logs a repeated rejection once and then reports a count', async () => {
    const { client, clock, rejections } = managers();
    const other = { ...echo, name: 'test.other' };
    for (let call = 0; call < 50; call++) await client.call(a, other, x).catch(() => undefined);
    expect(rejections).toHaveLength(1);
    clock.advance(REPEAT_AFTER_MS);
    expect(rejections).toHaveLength(2);
    expect(rejections[1]).toMatchObject({ nodeId: 'b', method: 'test.other', repeated: 49 });
    clock.advance(REPEAT_AFTER_MS);
    expect(rejections).toHaveLength(2);
  });
});

describe('connections', () => {
  test('shares one connection between calls and redials when it is lost', async () => {
    const cluster = managers();
    const probe = instrument(cluster.network.forHost('c', cluster.certificateOf('b')));
    const client = cluster.node('b', { network: probe.network });
    await Promise.all(Array.from({ length: 10 }, () => client.call(a, echo, x)));
    expect(probe.dials).toHaveLength(1);
    cluster.server.disconnect(b, 'a test');
    await waitForDelivery();
    const call = client.call(a, echo, x);
    await waitForDelivery();
    cluster.clock.advance(24);
    await waitForDelivery();
    expect(probe.dials).toHaveLength(1);
    cluster.clock.advance(26);
    expect(textOf(await call)).toBe('x');
    expect(probe.dials).toHaveLength(2);
  });

  test('backs off between failed dials and fails the calls that waited for each dial', async () => {
    const cluster = managers();
    const probe = instrument(cluster.network.forHost('b', cluster.certificateOf('b')));
    probe.isPartitioned = true;
    const client = cluster.node('b', { network: probe.network });
    const delays: number[] = [];
    for (let attempt = 0; attempt < 10; attempt++) {
      const call = client.call(a, echo, x, { timeoutMs: 60_000 }).catch((error) => error.message);
      const startedAt = cluster.clock.now();
      await waitForDelivery();
      while (probe.dials.length === attempt) {
        cluster.clock.advance(1);
        await waitForDelivery();
      }
      delays.push(cluster.clock.now() - startedAt);
      expect(await call).toBe('no route');
    }
    const limits = [0, 50, 100, 200, 400, 800, 1600, 2000, 2000, 2000];
    delays.forEach((delay, at) => {
      expect(delay).toBeLessThanOrEqual((limits[at] ?? 0) + 1);
      expect(delay).toBeGreaterThanOrEqual((limits[at] ?? 0) / 2);
    });
  });

  test('rejects a peer whose node ID is not the dialed one', async () => {
    const cluster = managers();
    const client = cluster.node('b', { addressOf: () => 'a' });
    const call = client.call('other' as NodeId, echo, x);
    await expect(call).rejects.toThrow('expected node other at a, but found node a');
    expect(cluster.rejections[0]).toMatchObject({ nodeId: 'a', code: 'peer-identity-mismatch' });
  });

  test('rejects a dialed peer that is a worker', async () => {
    const cluster = managers();
    cluster.network.listen('w', cluster.certificateOf('w'), (peerLink) => cluster.server.addConnection(peerLink));
    const client = cluster.node('b', { addressOf: () => 'w' });
    await expect(client.call(w, echo, x)).rejects.toThrow("expected a manager, but the peer's role is worker");
  });

  test('disconnecting a node fails its streams immediately with the reason', async () => {
    const { client, server } = managers();
    const stream = await client.open(a, byteStream, x);
    await waitForDelivery();
    server.disconnect(b, 'node b was removed');
    await expect(stream.receive()).rejects.toThrow('node b was removed');
    expect(server.helloOf(b)).toBeUndefined();
  });

  test('closes the streams of a manager that fails reauthorization', async () => {
    const { client, server, roles } = managers();
    const stream = await client.open(a, byteStream, x);
    await waitForDelivery();
    server.reauthorize();
    await stream.send(x);
    expect(await stream.receive()).toEqual(x);
    delete roles.b;
    server.reauthorize();
    await expect(stream.receive()).rejects.toThrow('the node was removed or demoted, or its certificate was replaced');
  });

  test('rejects a second host with the same identity until the first one disconnects', async () => {
    const { client, node, rejections, clock, server } = managers();
    await client.call(a, echo, x);
    const clone = node('b');
    await expect(clone.call(a, echo, x)).rejects.toThrow('two hosts use the identity of node b');
    expect(rejections).toMatchObject([{ nodeId: 'b', code: 'peer-duplicate' }]);
    expect(textOf(await client.call(a, echo, x))).toBe('x');
    client.close('the host was shut down');
    await waitForDelivery();
    const call = clone.call(a, echo, x);
    await waitForDelivery();
    clock.advance(100);
    expect(textOf(await call)).toBe('x');
    expect(server.connectionCount).toBe(1);
  });

  test('accepts a rebooted host between infrequent heartbeats, but rejects a clone at another address', async () => {
    const { node, network, certificateOf, clock } = memoryCluster({ a: 'manager', w: 'worker' });
    const server = node('a');
    const session = { ...byteStream, callers: ['worker'] } as const;
    const ping = { ...echo, callers: ['worker'] } as const;
    server.handleCall(ping, (request) => request);
    server.handleStream(session, (stream) => stream.expectMessageEvery(60_000));
    (await node('w').open(a, session, x)).expectMessageEvery(60_000);
    for (let second = 0; second < 10; second++) {
      await waitForDelivery();
      clock.advance(1_000);
    }
    const clone = node('w', { network: network.forHost('elsewhere', certificateOf('w')) });
    await expect(clone.call(a, ping, x)).rejects.toThrow('two hosts use the identity of node w');
    expect(textOf(await node('w').call(a, ping, x))).toBe('x');
  });

  test('rejects a clone of a node that this side dialed', async () => {
    const { client, node, server } = managers();
    client.handleCall(echo, (request) => request);
    await server.call('b' as NodeId, echo, x);
    await expect(node('b').call(a, echo, x)).rejects.toThrow('two hosts use the identity of node b');
  });

  test('asks a manager that has moved to open the bulk connection instead of dialing its old address', async () => {
    const { node } = memoryCluster({ a: 'manager', b: 'manager' });
    const [server, moved] = [node('a', { addressOf: () => 'former:2377' }), node('b')];
    const large = { ...echo, name: 'large', channel: 'bulk' } as const;
    server.handleCall(echo, (request) => request);
    moved.handleCall(large, (request) => request);
    await moved.call(a, echo, x);
    expect(textOf(await server.call('b' as NodeId, large, x))).toBe('x');
  });

  test('keeps a bulk connection that carries only short calls', async () => {
    const { node, clock } = memoryCluster({ a: 'manager', w: 'worker' });
    const [manager, worker] = [node('a'), node('w')];
    const large = { ...echo, name: 'large', channel: 'bulk' } as const;
    manager.handleCall(echo, (request) => request);
    worker.handleCall(large, (request) => request);
    await worker.call(a, echo, x);
    for (let second = 0; second < 70; second++) {
      // A connection that this tick closes would fail the call, because the manager learns of that too late.
      clock.advance(1_000);
      expect(textOf(await manager.call(w, large, x))).toBe('x');
      await waitForDelivery();
    }
  });

  test('redials on the next call after a connection is rejected at the hello', async () => {
    const { node, clock } = memoryCluster({ a: 'manager', b: 'manager' });
    const errors = [rpcError('certificate-rejected', { problem: 'it is not listed yet' })];
    const server = node('a', { authorize: () => errors[0] ?? 'manager' });
    server.handleCall(echo, (request) => request);
    const client = node('b');
    await expect(client.call(a, echo, x)).rejects.toThrow('it is not listed yet');
    errors.pop();
    const call = client.call(a, echo, x);
    await waitForDelivery();
    clock.advance(50);
    expect(textOf(await call)).toBe('x');
  });

  test('closes connections after the node renews its certificate', async () => {
    const { client, server } = managers();
    await client.call(a, echo, x);
    const hello = server.helloOf(b);
    client.renew();
    await waitForDelivery();
    expect(server.connectionCount).toBe(0);
    expect(hello).toBeDefined();
  });

  test('destroys a closed connection within a second if the peer does not read', async () => {
    const { server, clock, certificateOf } = managers();
    const link = new TestLink();
    server.addConnection({ link, remote: { address: 'b', certificate: certificateOf('b') } });
    server.disconnect(b, 'it was removed');
    expect([link.hasEnded, link.isDestroyed]).toEqual([true, false]);
    clock.advance(999);
    expect(link.isDestroyed).toBe(true);
  });

  test('keeps only one connection when both sides dial simultaneously', async () => {
    const { client, server, clock } = managers();
    client.handleCall(echo, (request) => request);
    await Promise.all([client.call(a, echo, x), server.call(b, echo, x)]);
    for (let tick = 0; tick < 10; tick++) {
      clock.advance(1_000);
      await waitForDelivery();
    }
    expect([client.connectionCount, server.connectionCount]).toEqual([1, 1]);
    expect(textOf(await client.call(a, echo, x))).toBe('x');
    expect(textOf(await server.call(b, echo, x))).toBe('x');
  });

  test('pings a silent peer and disconnects it if it does not respond', async () => {
    let isPartitioned = false;
    const schedule = (deliver: () => void): void => {
      if (!isPartitioned) queueMicrotask(deliver);
    };
    const { node, clock } = memoryCluster({ a: 'manager', b: 'manager' }, schedule);
    const [server, client] = [node('a'), node('b')];
    server.handleCall(echo, () => new Promise(() => undefined));
    const call = client.call(a, echo, x, { timeoutMs: 60_000 });
    const error = call.catch(({ message }) => message);
    const tick = async (count: number): Promise<void> => {
      for (let second = 0; second < count; second++) {
        await waitForDelivery();
        clock.advance(1_000);
      }
    };
    await tick(30);
    expect(server.connectionCount).toBe(1);
    isPartitioned = true;
    await tick(5);
    expect(await error).toContain('no data received for 5 s');
    expect([server.connectionCount, client.connectionCount]).toEqual([0, 0]);
  });

  test('sends no pings between the heartbeats of a stream, and resumes them afterward', async () => {
    let deliveries = 0;
    const schedule = (deliver: () => void): void => {
      deliveries++;
      queueMicrotask(deliver);
    };
    const { node, clock } = memoryCluster({ a: 'manager', b: 'manager' }, schedule);
    node('a').handleStream(byteStream, (stream) => stream.expectMessageEvery(5_000));
    const stream = await node('b').open(a, byteStream, x);
    stream.expectMessageEvery(5_000);
    const deliveriesWithin = async (seconds: number): Promise<number> => {
      await waitForDelivery();
      deliveries = 0;
      for (let second = 0; second < seconds; second++) {
        clock.advance(1_000);
        await waitForDelivery();
      }
      return deliveries;
    };
    expect(await deliveriesWithin(5)).toBe(0);
    expect(await deliveriesWithin(1)).toBeGreaterThan(0);
    stream.reset(rpcError('stream-ended', { name: 'the test' }));
    expect(await deliveriesWithin(2)).toBeGreaterThan(0);
  });

  test('rejects incompatible versions with upgrade advice', async () => {
    const cluster = managers();
    const versions = { protocol: { newest: 2, oldest: 2 }, featureLevel: { newest: 91, oldest: 90 } };
    const newer = cluster.node('b', { versions });
    const message = `the other daemon supports feature version ${LEVELS}, but this one supports 90 to 91: upgrade the other daemon to an intermediate version`;
    await expect(newer.call(a, echo, x)).rejects.toThrow(message);
    expect(cluster.rejections.map(({ code }) => code)).toContain('peer-version');
  });

  test('rejects a peer of version 0.5', async () => {
    const cluster = managers();
    const versions = { protocol: { newest: 2, oldest: 2 }, featureLevel: { newest: 4, oldest: 3 } };
    await expect(cluster.node('b', { versions }).call(a, echo, x)).rejects.toThrow(
      `the other daemon supports feature version ${LEVELS}, but this one supports 3 to 4: upgrade this daemon`,
    );
    expect(cluster.rejections.map(({ code }) => code)).toContain('peer-version');
  });

  test('rejects a peer that uses protocol version 1', async () => {
    const cluster = managers();
    const versions = { protocol: { newest: 1, oldest: 1 }, featureLevel: { newest: 1, oldest: 1 } };
    await expect(cluster.node('b', { versions }).call(a, echo, x)).rejects.toThrow('both run the same version');
    expect(cluster.rejections.map(({ code }) => code)).toContain('peer-version');
  });

  test("accepts overlapping versions and exposes the peer's feature levels", async () => {
    const cluster = managers();
    const versions = {
      protocol: { newest: 2, oldest: 1 },
      featureLevel: { newest: featureLevels.OldestLevel, oldest: 1 },
    };
    const newer = cluster.node('b', { versions });
    expect(textOf(await newer.call(a, echo, x))).toBe('x');
    expect(cluster.server.helloOf(b)?.featureLevel).toEqual({ newest: featureLevels.OldestLevel, oldest: 1 });
  });
});
