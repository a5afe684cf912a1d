import { expect, test } from 'vitest';
import { memoryCluster } from '../../../../test/support/rpc/cluster.ts';
import { a, arrived, b, bytesOf, echo, textOf, w } from '../../../../test/support/rpc/sample-methods.ts';
import { agentError } from '../../../agent/index.ts';
import { isRetryable } from '../../../base/index.ts';
import { embeddedError } from '../../../engine/index.ts';

/** Two managers; calls of the second to the first wait until the test settles them. */
function pair() {
  const cluster = memoryCluster({ a: 'manager', b: 'manager', w: 'worker' });
  const [server, client] = [cluster.node('a'), cluster.node('b')];
  const asked: { readonly signal: AbortSignal; readonly settled: PromiseWithResolvers<Uint8Array> }[] = [];
  server.answer(echo, (_request, { signal }) => {
    const settled = Promise.withResolvers<Uint8Array>();
    asked.push({ signal, settled });
    return settled.promise;
  });
  return { ...cluster, server, client, asked };
}

test('a call is answered, and the handler knows whose it is', async () => {
  const { client, server } = pair();
  server.answer(echo, (request, { from }) =>
    bytesOf(`${textOf(request)}, ${from.caller} ${from.nodeId} at ${from.address}`),
  );
  expect(textOf(await client.call(a, echo, bytesOf('hello')))).toBe('hello, manager b at b');
});

test('a refusal arrives as it was thrown, an outage as one; of a bug the caller learns only that there was one', async () => {
  const { client, server, failures } = pair();
  const errors = [
    embeddedError('container-unknown', { name: 'web' }),
    agentError('session-lost', { reason: 'x' }),
    new Error('secret'),
  ];
  server.answer(echo, (request) => {
    throw errors[Number(textOf(request))];
  });
  const call = (which: number) => client.call(a, echo, bytesOf(String(which))).catch((error) => error);
  expect(await call(0)).toMatchObject({
    name: 'RucheError',
    code: 'container-unknown',
    kind: 'notFound',
    retryable: false,
    message: 'No such container: web',
  });
  expect(await call(1)).toSatisfy(isRetryable);
  expect((await call(2)).message).toBe('the other node failed at this call: its log says why');
  expect(failures).toEqual([errors[2]]);
});

test('a deadline that passes ends the call at both sides', async () => {
  const { client, asked, clock } = pair();
  const call = client.call(a, echo, bytesOf('x'), { timeoutMs: 300 });
  call.catch(() => undefined);
  await arrived();
  clock.advance(299);
  expect(asked[0]?.signal.aborted).toBe(false);
  clock.advance(1);
  await expect(call).rejects.toMatchObject({ code: 'deadline-passed' });
  expect(asked[0]?.signal.aborted).toBe(true);
});

test('a call that is given up is given up at the other side too', async () => {
  const { client, asked } = pair();
  const controller = new AbortController();
  const call = client.call(a, echo, bytesOf('x'), { signal: controller.signal });
  await arrived();
  controller.abort(new Error('the user went away'));
  await expect(call).rejects.toThrow('test.echo was given up: the user went away');
  await arrived();
  expect(asked[0]?.signal.reason).toMatchObject({ code: 'call-cancelled' });
});

test('calls on a lost connection reject, and those who worked on them are told', async () => {
  const { client, server, asked } = pair();
  const call = client.call(a, echo, bytesOf('x'));
  call.catch(() => undefined);
  await arrived();
  server.disconnect(b, 'it was removed');
  await expect(call).rejects.toMatchObject({
    code: 'connection-lost',
    message: expect.stringContaining('it was removed'),
  });
  expect(asked[0]?.signal.aborted).toBe(true);
});

test('one side has so many calls open and no more; one that was given up counts until its handler is through', async () => {
  const { client, asked } = pair();
  const controller = new AbortController();
  const calls = Array.from({ length: echo.mostOpen }, () =>
    client.call(a, echo, bytesOf('x'), { signal: controller.signal }).catch((error) => error.code),
  );
  await arrived();
  controller.abort();
  expect(new Set(await Promise.all(calls))).toEqual(new Set(['call-cancelled']));
  await expect(client.call(a, echo, bytesOf('x'))).rejects.toMatchObject({ code: 'queue-full' });
  for (const { settled } of asked.splice(0)) settled.resolve(bytesOf('late'));
  const next = client.call(a, echo, bytesOf('x'));
  await arrived();
  asked[0]?.settled.resolve(bytesOf('in time'));
  expect(textOf(await next)).toBe('in time');
});

test('what does not fit a frame is refused where it is sent', async () => {
  const { client, server } = pair();
  await expect(client.call(a, echo, new Uint8Array(64 * 1024))).rejects.toMatchObject({ code: 'message-too-large' });
  server.answer(echo, () => new Uint8Array(64 * 1024));
  await expect(client.call(a, echo, bytesOf('x'))).rejects.toMatchObject({ code: 'message-too-large' });
  server.answer(echo, (request) => request);
  expect((await client.call(a, echo, new Uint8Array(65_000))).length).toBe(65_000);
});

test('a manager calls a worker, which nobody can dial, over the connection that the worker opened', async () => {
  const { server, node } = pair();
  const worker = node('w');
  worker.answer(echo, () => bytesOf('from the worker'));
  await expect(server.call(w, echo, bytesOf('x'))).rejects.toMatchObject({ code: 'peer-unreachable' });
  worker.call(a, echo, bytesOf('x')).catch(() => undefined);
  await arrived();
  expect(textOf(await server.call(w, echo, bytesOf('x')))).toBe('from the worker');
});
