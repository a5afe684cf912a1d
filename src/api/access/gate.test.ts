import { once } from 'node:events';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { startAccessApi } from '../../../test/support/access.ts';
import type { Route } from '../http/route.ts';

/** Stops reading the body early, which detaches the request from its socket, and responds until the connection ends. */
const endlessBuild: Route['handle'] = async (exchange) => {
  for await (const _chunk of exchange.bodyStream()) break;
  async function* chunks() {
    yield Buffer.from('started');
    await once(exchange.signal, 'abort');
  }
  return { kind: 'stream', status: 200, headers: {}, chunks: chunks() };
};

test('keeps checking the access of a request after its streamed body has been released', async () => {
  const api = await startAccessApi((route) => (route.path === '/build' ? { ...route, handle: endlessBuild } : route));
  onTestFinished(() => api.stop());
  const client = await api.user('olivia', { Role: 'operator', Allow: ['images'] });
  const response = await api.open(client, 'POST', '/build', 'context');
  expect(api.state.last?.request.socket).toBeNull();
  api.clock.advance(1_000);
  expect(api.state.last?.socket.destroyed).toBe(false);
  await api.root('DELETE', '/ruche/v1/users/olivia');
  api.clock.advance(1_000);
  await expect(text(response)).rejects.toThrow('aborted');
});
