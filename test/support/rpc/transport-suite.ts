import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { encodeAgentMessage, MAX_MESSAGE_BYTES } from '../../../src/rpc/protocol/message-codec.ts';
import type { AgentMessage, ManagerMessage } from '../../../src/rpc/protocol/messages.ts';
import type { AgentConnection, ManagerConnection, Transport } from '../../../src/rpc/transport/agent/transport.ts';

export interface TransportUnderTest {
  readonly transport: Transport;
  /** A transport whose target is unreachable. */
  readonly unreachable: Transport;
  close(): Promise<void>;
}

const { signal } = new AbortController();
const heartbeat = (sessionId: string): AgentMessage => ({ kind: 'heartbeat', sessionId });
const output = (stream: number, bytes = new Uint8Array(1024)): AgentMessage => ({
  kind: 'logs',
  sessionId: 's',
  stream,
  records: [{ stream: 'stdout', at: '2026-01-02T03:04:05Z', bytes }],
});
const logsEnded = (error: string): AgentMessage => ({ kind: 'logsEnded', sessionId: 's', stream: 1, error });

/** Defines the conformance tests that every transport must pass. `serve` is called once for each test. */
export function testTransport(
  name: string,
  serve: (accept: (connection: ManagerConnection) => void) => Promise<TransportUnderTest>,
): void {
  describe(`a transport over ${name}`, () => {
    let served: TransportUnderTest;
    let accepted: PromiseWithResolvers<ManagerConnection>;
    let agent: AgentConnection;
    let manager: ManagerConnection;
    beforeEach(async () => {
      accepted = Promise.withResolvers();
      served = await serve((connection) => accepted.resolve(connection));
      agent = await served.transport.connect(signal);
      manager = await accepted.promise;
    });
    afterEach(() => served.close());

    test('delivers messages in order in both directions, including those sent before a listener was set', async () => {
      for (let at = 0; at < 500; at++) agent.send(heartbeat(String(at)));
      const received = await receiveMessages(manager, 500);
      expect(received).toEqual(Array.from({ length: 500 }, (_, at) => heartbeat(String(at))));
      const response: ManagerMessage = { kind: 'heartbeatAck', heartbeatPeriodMs: 1_000 };
      const responses = receiveMessages(agent, 1);
      manager.send(response);
      expect(await responses).toEqual([response]);
    });

    test('delivers copies of messages', async () => {
      const message = heartbeat('1');
      agent.send(message);
      const [received] = await receiveMessages(manager, 1);
      expect(received).toEqual(message);
      expect(received).not.toBe(message);
    });

    test('delivers a maximum-size message and rejects a larger one at the sender', async () => {
      const maxLength = MAX_MESSAGE_BYTES - encodeAgentMessage(output(1, new Uint8Array(0))).byteLength - 8;
      agent.send(output(1, new Uint8Array(maxLength)));
      const [message] = await receiveMessages(manager, 1);
      expect(message?.kind === 'logs' && message.records[0]?.bytes.length).toBe(maxLength);
      expect(() => agent.send(output(1, new Uint8Array(MAX_MESSAGE_BYTES)))).toThrow('split it');
    });

    test('delivers all task logs in order', async () => {
      const count = 200;
      for (let at = 0; at < count; at++) {
        agent.send(output(at));
        agent.send(heartbeat(String(at)));
      }
      agent.send(logsEnded('done'));
      const all = await receiveMessages(manager, 2 * count + 1);
      const streams = all.flatMap((message) => (message.kind === 'logs' ? [message.stream] : []));
      const heartbeats = all.flatMap((message) => (message.kind === 'heartbeat' ? [message.sessionId] : []));
      expect(streams).toEqual(Array.from({ length: count }, (_, at) => at));
      expect(heartbeats).toEqual(streams.map(String));
      expect(all.filter(({ kind }) => kind !== 'heartbeat').at(-1)?.kind).toBe('logsEnded');
    });

    test('on close, delivers earlier messages, reports the reason to both sides once and drops later messages', async () => {
      const log: string[] = [];
      const ends = [waitForClose(agent, 'agent', log), waitForClose(manager, 'manager', log)];
      agent.send(heartbeat('1'));
      agent.close('done');
      agent.close('again');
      agent.send(heartbeat('2'));
      await Promise.all(ends);
      expect(log.sort()).toEqual(['agent: done', 'heartbeat', 'manager: done']);
    });

    test("reports the manager's close reason to the agent", async () => {
      const log: string[] = [];
      const end = waitForClose(agent, 'agent', log);
      manager.onMessage(() => undefined);
      manager.close('not the leader');
      await end;
      expect(log).toEqual(['agent: not the leader']);
    });

    test('disconnects a slow receiver', async () => {
      const reason = new Promise<string>((resolve) => agent.onClose(resolve));
      let isClosed = false;
      void reason.then(() => {
        isClosed = true;
      });
      const bytes = new Uint8Array(20 * 1024);
      for (let sent = 0; !isClosed && sent < 20_000; sent++) {
        agent.send({ kind: 'description', sessionId: 's', description: { bytes } as object });
        if (sent % 256 === 0) await new Promise((resolve) => setImmediate(resolve));
      }
      expect(await reason).toContain('is too slow');
    });

    test('fails to connect if the target is unreachable or the signal is aborted', async () => {
      await expect(served.unreachable.connect(signal)).rejects.toMatchObject({ kind: 'unavailable' });
      await expect(served.transport.connect(AbortSignal.abort('enough'))).rejects.toMatchObject({
        kind: 'unavailable',
      });
    });
  });
}

function receiveMessages<Message>(
  connection: { onMessage(listener: (message: Message) => void): void },
  count: number,
) {
  return new Promise<Message[]>((resolve) => {
    const all: Message[] = [];
    connection.onMessage((message) => {
      all.push(message);
      if (all.length === count) resolve(all);
    });
  });
}

function waitForClose(connection: AgentConnection | ManagerConnection, name: string, log: string[]): Promise<void> {
  connection.onMessage((message: AgentMessage | ManagerMessage) => log.push(message.kind));
  return new Promise((resolve) =>
    connection.onClose((reason) => {
      log.push(`${name}: ${reason}`);
      resolve();
    }),
  );
}
