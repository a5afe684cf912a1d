import { describe, expect, test } from 'vitest';
import { memoryCluster } from '../../../../test/support/rpc/cluster.ts';
import { a, arrived, b, bytesOf, echo, talk, textOf, w } from '../../../../test/support/rpc/sample-methods.ts';
import { TestLink } from '../../../../test/support/rpc/test-link.ts';
import type { NodeId } from '../../../model/index.ts';
import { rpcError } from '../../errors.ts';
import type { Arrival, Network } from './network.ts';
import { REPEAT_AFTER_MS } from './rejection-log.ts';

const x = bytesOf('x');

function managers() {
  const cluster = memoryCluster({ a: 'manager', b: 'manager', w: 'worker' });
  const [server, client] = [cluster.node('a'), cluster.node('b')];
  server.answer(echo, (request) => request);
  server.accept(talk, async (stream) => {
    for await (const message of stream) await stream.send(message);
  });
  return { ...cluster, server, client };
}

/** A network that counts, and fails while `isCut`. */
function watched(network: Network) {
  const dials: number[] = [];
  const watch = { isCut: false, dials, network: {} as Network };
  const dial = async (address: string, signal: AbortSignal): Promise<Arrival> => {
    dials.push(dials.length);
    if (watch.isCut) throw new Error('no route');
    return await network.dial(address, signal);
  };
  watch.network = { dial };
  return watch;
}

describe('who may call', () => {
  test('a worker gets no method of managers, and the refusal is told with who, from where, what and why', async () => {
    const { node, refusals } = managers();
    const stream = await node('w').open(a, talk, x);
    await expect(stream.receive()).rejects.toThrow('test.talk may be called by manager, not by worker');
    expect(refusals).toEqual([
      {
        nodeId: 'w',
        address: 'w',
        method: 'test.talk',
        code: 'method-forbidden',
        reason: 'test.talk may be called by manager, not by worker',
      },
    ]);
  });

  test('the role counts that the store has now, not the one at the beginning of the connection', async () => {
    const { client, roles } = managers();
    expect(textOf(await client.call(a, echo, x))).toBe('x');
    delete roles.b;
    await expect(client.call(a, echo, x)).rejects.toThrow('test.echo may be called by manager, worker, not by removed');
    roles.b = 'worker';
    expect(textOf(await client.call(a, echo, x))).toBe('x');
    await expect((await client.open(a, talk, x)).receive()).rejects.toMatchObject({ code: 'method-forbidden' });
  });

  test('a method that nobody answers, and one on the wrong connection, are refused', async () => {
    const { client, refusals } = managers();
    await expect(client.call(a, { ...echo, name: 'test.other' }, x)).rejects.toMatchObject({ code: 'method-unknown' });
    await expect(client.call(a, { ...echo, lane: 'bulk' }, x)).rejects.toMatchObject({ code: 'method-lane' });
    expect(refusals.map(({ code }) => code)).toEqual(['method-unknown', 'method-lane']);
  });

  test('a flood of refusals is told of once, and then by its number', async () => {
    const { client, clock, refusals } = managers();
    const other = { ...echo, name: 'test.other' };
    for (let call = 0; call < 50; call++) await client.call(a, other, x).catch(() => undefined);
    expect(refusals).toHaveLength(1);
    clock.advance(REPEAT_AFTER_MS);
    expect(refusals).toHaveLength(2);
    expect(refusals[1]).toMatchObject({ nodeId: 'b', method: 'test.other', repeated: 49 });
    clock.advance(REPEAT_AFTER_MS);
    expect(refusals).toHaveLength(2);
  });
});

describe('connections', () => {
  test('one is opened for many calls, and another when it is lost', async () => {
    const cluster = managers();
    const watch = watched(cluster.network.of('c', cluster.certificateOf('b')));
    const client = cluster.node('b', { network: watch.network });
    await Promise.all(Array.from({ length: 10 }, () => client.call(a, echo, x)));
    expect(watch.dials).toHaveLength(1);
    cluster.server.disconnect(b, 'a test');
    await arrived();
    const call = client.call(a, echo, x);
    await arrived();
    cluster.clock.advance(24);
    await arrived();
    expect(watch.dials).toHaveLength(1);
    cluster.clock.advance(26);
    expect(textOf(await call)).toBe('x');
    expect(watch.dials).toHaveLength(2);
  });

  test('attempts come at growing pauses while nobody answers, and each fails the calls that waited for it', async () => {
    const cluster = managers();
    const watch = watched(cluster.network.of('b', cluster.certificateOf('b')));
    watch.isCut = true;
    const client = cluster.node('b', { network: watch.network });
    const pauses: number[] = [];
    for (let attempt = 0; attempt < 10; attempt++) {
      const call = client.call(a, echo, x, { timeoutMs: 60_000 }).catch((error) => error.message);
      const startedAt = cluster.clock.now();
      await arrived();
      while (watch.dials.length === attempt) {
        cluster.clock.advance(1);
        await arrived();
      }
      pauses.push(cluster.clock.now() - startedAt);
      expect(await call).toBe('no route');
    }
    const limits = [0, 50, 100, 200, 400, 800, 1600, 2000, 2000, 2000];
    pauses.forEach((pause, at) => {
      expect(pause).toBeLessThanOrEqual((limits[at] ?? 0) + 1);
      expect(pause).toBeGreaterThanOrEqual((limits[at] ?? 0) / 2);
    });
  });

  test('whoever answers at an address under another name is refused', async () => {
    const cluster = managers();
    const client = cluster.node('b', { addressOf: () => 'a' });
    const call = client.call('other' as NodeId, echo, x);
    await expect(call).rejects.toThrow('node a answers at a, not node other');
    expect(cluster.refusals[0]).toMatchObject({ nodeId: 'a', code: 'peer-other-node' });
  });

  test('a worker that answers in the place of a manager is refused', async () => {
    const cluster = managers();
    cluster.network.listen('w', cluster.certificateOf('w'), (arrival) => cluster.server.arrive(arrival));
    const client = cluster.node('b', { addressOf: () => 'w' });
    await expect(client.call(w, echo, x)).rejects.toThrow("it is a worker's, not a manager's");
  });

  test('a node that is disconnected loses all that is open at once, and hears why', async () => {
    const { client, server } = managers();
    const stream = await client.open(a, talk, x);
    await arrived();
    server.disconnect(b, 'node b was removed');
    await expect(stream.receive()).rejects.toThrow('node b was removed');
    expect(server.greetingOf(b)).toBeUndefined();
  });

  test('who was let in as a manager, and is found to be none, loses what is open', async () => {
    const { client, server, roles } = managers();
    const stream = await client.open(a, talk, x);
    await arrived();
    server.reconsider();
    await stream.send(x);
    expect(await stream.receive()).toEqual(x);
    delete roles.b;
    server.reconsider();
    await expect(stream.receive()).rejects.toThrow('the node was removed or demoted, or has another certificate now');
  });

  test('a second machine with the identity of one that is there is refused, and let in when that is gone', async () => {
    const { client, node, refusals, clock, server } = managers();
    await client.call(a, echo, x);
    const copy = node('b');
    await expect(copy.call(a, echo, x)).rejects.toThrow('two machines are node b');
    expect(refusals).toMatchObject([{ nodeId: 'b', code: 'peer-twin' }]);
    expect(textOf(await client.call(a, echo, x))).toBe('x');
    client.close('it was switched off');
    await arrived();
    const call = copy.call(a, echo, x);
    await arrived();
    clock.advance(100);
    expect(textOf(await call)).toBe('x');
    expect(server.connectionCount).toBe(1);
  });

  test('so is a copy of one that this side has dialled', async () => {
    const { client, node, server } = managers();
    client.answer(echo, (request) => request);
    await server.call('b' as NodeId, echo, x);
    await expect(node('b').call(a, echo, x)).rejects.toThrow('two machines are node b');
  });

  test('a manager that comes from a new address is asked for the second connection, not dialled at the old one', async () => {
    const { node } = memoryCluster({ a: 'manager', b: 'manager' });
    const [server, moved] = [node('a', { addressOf: () => 'former:2377' }), node('b')];
    const large = { ...echo, name: 'large', lane: 'bulk' } as const;
    server.answer(echo, (request) => request);
    moved.answer(large, (request) => request);
    await moved.call(a, echo, x);
    expect(textOf(await server.call('b' as NodeId, large, x))).toBe('x');
  });

  test('a connection that is refused with the greeting is not kept: the next call tries again', async () => {
    const { node, clock } = memoryCluster({ a: 'manager', b: 'manager' });
    const whys = [rpcError('certificate-refused', { problem: 'it is not listed yet' })];
    const server = node('a', { judge: () => whys[0] ?? 'manager' });
    server.answer(echo, (request) => request);
    const client = node('b');
    await expect(client.call(a, echo, x)).rejects.toThrow('it is not listed yet');
    whys.pop();
    const call = client.call(a, echo, x);
    await arrived();
    clock.advance(50);
    expect(textOf(await call)).toBe('x');
  });

  test('a node with a new certificate connects anew', async () => {
    const { client, server } = managers();
    await client.call(a, echo, x);
    const greeting = server.greetingOf(b);
    client.renew();
    await arrived();
    expect(server.connectionCount).toBe(0);
    expect(greeting).toBeDefined();
  });

  test('a node that does not read its last words is cut within a second', async () => {
    const { server, clock, certificateOf } = managers();
    const link = new TestLink();
    server.arrive({ link, remote: { address: 'b', certificate: certificateOf('b') } });
    server.disconnect(b, 'it was removed');
    expect([link.hasEnded, link.isDestroyed]).toEqual([true, false]);
    clock.advance(999);
    expect(link.isDestroyed).toBe(true);
  });

  test('where both sides dial at once, both use the same connection, and the other one goes', async () => {
    const { client, server, clock } = managers();
    client.answer(echo, (request) => request);
    await Promise.all([client.call(a, echo, x), server.call(b, echo, x)]);
    for (let tick = 0; tick < 10; tick++) {
      clock.advance(1_000);
      await arrived();
    }
    expect([client.connectionCount, server.connectionCount]).toEqual([1, 1]);
    expect(textOf(await client.call(a, echo, x))).toBe('x');
    expect(textOf(await server.call(b, echo, x))).toBe('x');
  });

  test('a side that is silent is asked, and given up when it does not answer', async () => {
    let isCut = false;
    const schedule = (deliver: () => void): void => {
      if (!isCut) queueMicrotask(deliver);
    };
    const { node, clock } = memoryCluster({ a: 'manager', b: 'manager' }, schedule);
    const [server, client] = [node('a'), node('b')];
    server.answer(echo, () => new Promise(() => undefined));
    const call = client.call(a, echo, x, { timeoutMs: 60_000 });
    const error = call.catch(({ message }) => message);
    const tick = async (count: number): Promise<void> => {
      for (let second = 0; second < count; second++) {
        await arrived();
        clock.advance(1_000);
      }
    };
    await tick(30);
    expect(server.connectionCount).toBe(1);
    isCut = true;
    await tick(5);
    expect(await error).toContain('nothing was heard for 5 s');
    expect([server.connectionCount, client.connectionCount]).toEqual([0, 0]);
  });

  test('versions that do not overlap are refused at both sides, with what to do', async () => {
    const cluster = managers();
    const versions = { protocol: { newest: 1, oldest: 1 }, featureLevel: { newest: 5, oldest: 4 } };
    const newer = cluster.node('b', { versions });
    const why =
      'the other daemon works with feature version 1, this one with 4 to 5: upgrade the other to a version between';
    await expect(newer.call(a, echo, x)).rejects.toThrow(why);
    expect(cluster.refusals.map(({ code }) => code)).toContain('peer-version');
  });

  test('neighbours understand each other, and know what the other can do', async () => {
    const cluster = managers();
    const versions = { protocol: { newest: 2, oldest: 1 }, featureLevel: { newest: 2, oldest: 1 } };
    const newer = cluster.node('b', { versions });
    expect(textOf(await newer.call(a, echo, x))).toBe('x');
    expect(cluster.server.greetingOf(b)?.featureLevel).toEqual({ newest: 2, oldest: 1 });
  });
});
