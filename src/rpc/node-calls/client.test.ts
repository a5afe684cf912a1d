import * as Type from 'typebox';
import { expect, test } from 'vitest';
import { httpResponse, scriptedNode, UPGRADE_RESPONSE } from '../../../test/support/rpc/scripted-node.ts';
import { callNode, connectToNode, streamFromNode } from './client.ts';
import { matching, type NodeMethod } from './method.ts';

const { signal } = new AbortController();
const method: NodeMethod<{ id: string }, number> = {
  endpoint: 'GET /count/{id}',
  decode: matching(Type.Integer()),
  maxResponseBytes: 10,
};
const request = { id: 'a/b' };

test('a call encodes its request, skips empty lines and closes its tunnel', async () => {
  const node = scriptedNode(httpResponse('\n0\n'));
  expect(await callNode(node, method, request, signal)).toBe(0);
  expect(node.received().toString()).toMatch(/^GET \/count\/a%2Fb HTTP/);
  expect(node.tunnel.destroyed).toBe(true);
});

test.each([
  ['is cut off between messages', httpResponse('1\n', 200, 4), /aborted/],
  ['ends within a message', httpResponse('1\n2'), /ended early/],
  ['has a message of another type', httpResponse('"1"\n'), /invalid/],
  ['exceeds its limit', httpResponse('1\n'.repeat(6)), /too large/],
  ['has the status 404', httpResponse('', 404), /older version/],
  ['is an error with control characters', httpResponse('{"message":"a\\u001bb"}\n', 500), /^a b$/],
  ['is an upgrade', UPGRADE_RESPONSE, /status 101/],
])('a stream fails and closes its tunnel if the response %s', async (_what, response, message) => {
  const node = scriptedNode(response);
  await expect(Array.fromAsync(streamFromNode(node, method, request, signal))).rejects.toThrow(message);
  expect(node.tunnel.destroyed).toBe(true);
});

test('a node that does not respond loses its tunnel at the deadline', async () => {
  const node = scriptedNode(undefined);
  await expect(connectToNode(node, { ...method, responseTimeoutMs: 1 }, signal)).rejects.toThrow('it does not respond');
  expect(node.tunnel.destroyed).toBe(true);
});

test('an abort closes the tunnel after the response has started', async () => {
  const canceled = new AbortController();
  const tunnel = await connectToNode(scriptedNode(UPGRADE_RESPONSE), method, canceled.signal);
  expect(tunnel.destroyed).toBe(false);
  canceled.abort();
  expect(tunnel.destroyed).toBe(true);
});
