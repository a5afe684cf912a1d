import { expect, test } from 'vitest';
import { memoryCluster } from '../../../../test/support/rpc/cluster.ts';
import { a, b, bytesOf, echo, textOf, w, waitForDelivery } from '../../../../test/support/rpc/sample-methods.ts';
import { agentError } from '../../../agent/index.ts';
import { isRetryable } from '../../../base/index.ts';
import { embeddedError } from '../../../engine/index.ts';

/** Creates two managers. Calls from the second to the first stay pending until the test settles them. */
function pair() {
  const cluster = memoryCluster({ a: 'manager', b: 'manager', w: 'worker' });
  const [server, client] = [cluster.node('a'), cluster.node('b')];
  const pending: { readonly signal: AbortSignal; readonly settled: PromiseWithResolvers<Uint8Array> }[] = [];
  server.handleCall(echo, (_request, { signal }) => {
    const settled = Promise.withResolvers<Uint8Array>();
    pending.push({ signal, settled });
    return settled.promise;
  });
  return { ...cluster, server, client, pending };
}

test("returns the response and passes the caller's identity to the handler", async () => {
  const { client, server } = pair();
  server.handleCall(echo, (request, { from }) =>
    bytesOf(`${textOf(request)}, ${from.caller} ${from.nodeId} at ${from.address}`),
  );
  expect(textOf(await client.call(a, echo, bytesOf('hello')))).toBe('hello, manager b at b');
});

test('passes coded errors to the caller and hides the details of unexpected errors', async () => {
  const { client, server, failures } = pair();
  const errors = [
    embeddedError('container-unknown', { name: 'web' }),
    agentError('session-lost', { reason: 'x' }),
    new Error('secret'),
  ];
  server.handleCall(echo, (request) => {
    throw errors[Number(textOf(request))];
  });
  const call = (index: number) => client.call(a, echo, bytesOf(String(index))).catch((error) => error);
  expect(await call(0)).toMatchObject({
    name: 'RucheError',
    code: 'container-unknown',
    kind: 'notFound',
    retryable: false,
    message: 'No such container: web',
  });
  expect(await call(1)).toSatisfy(isRetryable);
  expect((await call(2)).message).toBe('internal error on the other node: see its daemon log');
  expect(failures).toEqual([errors[2]]);
});

test('an expired deadline ends the call on both sides', async () => {
  const { client, pending, clock } = pair();
  const call = client.call(a, echo, bytesOf('x'), { timeoutMs: 300 });
  call.catch(() => undefined);
  await waitForDelivery();
  clock.advance(299);
  expect(pending[0]?.signal.aborted).toBe(false);
  clock.advance(1);
  await expect(call).rejects.toMatchObject({ code: 'deadline-exceeded' });
  expect(pending[0]?.signal.aborted).toBe(true);
});

test('canceling a call aborts its handler', async () => {
  const { client, pending } = pair();
  const controller = new AbortController();
  const call = client.call(a, echo, bytesOf('x'), { signal: controller.signal });
  await waitForDelivery();
  controller.abort(new Error('the user went away'));
  await expect(call).rejects.toThrow('test.echo was canceled: the user went away');
  await waitForDelivery();
  expect(pending[0]?.signal.reason).toMatchObject({ code: 'call-canceled' });
});

test('a lost connection rejects its calls and aborts their handlers', async () => {
  const { client, server, pending } = pair();
  const call = client.call(a, echo, bytesOf('x'));
  call.catch(() => undefined);
  await waitForDelivery();
  server.disconnect(b, 'it was removed');
  await expect(call).rejects.toMatchObject({
    code: 'connection-lost',
    message: expect.stringContaining('it was removed'),
  });
  expect(pending[0]?.signal.aborted).toBe(true);
});

test('limits concurrent calls and counts a canceled call until its handler finishes', async () => {
  const { client, pending } = pair();
  const controller = new AbortController();
  const calls = Array.from({ length: echo.maxConcurrent }, () =>
    client.call(a, echo, bytesOf('x'), { signal: controller.signal }).catch((error) => error.code),
  );
  await waitForDelivery();
  controller.abort();
  expect(new Set(await Promise.all(calls))).toEqual(new Set(['call-canceled']));
  await expect(client.call(a, echo, bytesOf('x'))).rejects.toMatchObject({ code: 'queue-full' });
  for (const { settled } of pending.splice(0)) settled.resolve(bytesOf('late'));
  const next = client.call(a, echo, bytesOf('x'));
  await waitForDelivery();
  pending[0]?.settled.resolve(bytesOf('in time'));
  expect(textOf(await next)).toBe('in time');
});

test('rejects a payload that exceeds one frame at the sender', async () => {
  const { client, server } = pair();
  await expect(client.call(a, echo, new Uint8Array(64 * 1024))).rejects.toMatchObject({ code: 'message-too-large' });
  server.handleCall(echo, () => new Uint8Array(64 * 1024));
  await expect(client.call(a, echo, bytesOf('x'))).rejects.toMatchObject({ code: 'message-too-large' });
  server.handleCall(echo, (request) => request);
  expect((await client.call(a, echo, new Uint8Array(65_000))).length).toBe(65_000);
});

test('a manager calls a worker over the connection that the worker opened', async () => {
  const { server, node } = pair();
  const worker = node('w');
  worker.handleCall(echo, () => bytesOf('from the worker'));
  await expect(server.call(w, echo, bytesOf('x'))).rejects.toMatchObject({ code: 'peer-unreachable' });
  worker.call(a, echo, bytesOf('x')).catch(() => undefined);
  await waitForDelivery();
  expect(textOf(await server.call(w, echo, bytesOf('x')))).toBe('from the worker');
});
