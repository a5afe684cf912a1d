import { once } from 'node:events';
import { buffer, text } from 'node:stream/consumers';
import { describe, expect, test } from 'vitest';
import { memoryCluster } from '../../../../test/support/rpc/cluster.ts';
import { a, bulkByteStream, bytesOf, waitForDelivery } from '../../../../test/support/rpc/sample-methods.ts';
import { Tunnel } from './tunnel.ts';

async function direct() {
  const cluster = memoryCluster({ a: 'manager', b: 'manager' });
  const [serverNode, clientNode] = [cluster.node('a'), cluster.node('b')];
  const accepted = Promise.withResolvers<Tunnel>();
  serverNode.handleStream(bulkByteStream, (stream) => accepted.resolve(new Tunnel(stream)));
  const client = new Tunnel(await clientNode.open(a, bulkByteStream, bytesOf('')));
  return { client, server: await accepted.promise, serverNode };
}

async function relayed() {
  const [first, second] = [await direct(), await direct()];
  Tunnel.splice(first.server, second.client);
  return { ...second, client: first.client };
}

describe.each([
  ['direct', direct],
  ['relayed', relayed],
])('a %s tunnel', (_name, open) => {
  test('keeps one direction open after the other has ended', async () => {
    const { client, server } = await open();
    server.resume().once('end', () => server.end('response'));
    expect(await text(client.end('request'))).toBe('response');
  });

  test.each([0, 400_000])('delivers %i bytes that the peer wrote before it closed', async (size) => {
    const { client, server } = await open();
    await once(server.end(Buffer.alloc(size)), 'finish');
    server.destroy();
    await waitForDelivery();
    client.write('unread input');
    expect((await buffer(client)).length).toBe(size);
  });

  test('blocks the writer while the peer does not read', async () => {
    const { server } = await open();
    for (let count = 0; count < 100; count++) {
      server.write(Buffer.alloc(50_000));
      await waitForDelivery();
    }
    expect(server.writableLength).toBeGreaterThan(3_000_000);
  });

  test('fails instead of ending when the node is lost', async () => {
    const { client, server, serverNode } = await open();
    server.write('part');
    serverNode.close('the node is stopping');
    await expect(text(client)).rejects.toThrow('the node is stopping');
  });

  test('closes an idle peer when a half-closed client is aborted', async () => {
    const { client, server } = await open();
    await once(client.end('unread'), 'finish');
    client.destroy(new Error('gone'));
    await expect(once(server, 'close')).rejects.toMatchObject({ code: 'tunnel-aborted' });
  });
});
