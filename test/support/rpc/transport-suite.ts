import { afterEach, beforeEach, describe, expect, test } from 'vitest';
import { encodeAgentMessage, MAX_MESSAGE_BYTES } from '../../../src/rpc/protocol/message-codec.ts';
import type { AgentMessage, ManagerMessage } from '../../../src/rpc/protocol/messages.ts';
import type { AgentConnection, ManagerConnection, Transport } from '../../../src/rpc/transport/agent/transport.ts';

export interface TransportUnderTest {
  readonly transport: Transport;
  /** Leads where nobody serves. */
  readonly nowhere: Transport;
  close(): Promise<void>;
}

const { signal } = new AbortController();
const beat = (sessionId: string): AgentMessage => ({ kind: 'heartbeat', sessionId });
const output = (stream: number, bytes = new Uint8Array(1024)): AgentMessage => ({
  kind: 'logs',
  sessionId: 's',
  stream,
  records: [{ stream: 'stdout', at: '2026-01-02T03:04:05Z', bytes }],
});
const logsEnded = (error: string): AgentMessage => ({ kind: 'logsEnded', sessionId: 's', stream: 1, error });

/** What agents and managers rely on, whatever carries their messages. `serve` is called anew for each test. */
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

    test('carries messages both ways, in order, also those that came before anybody listened', async () => {
      for (let at = 0; at < 500; at++) agent.send(beat(String(at)));
      const got = await heard(manager, 500);
      expect(got).toEqual(Array.from({ length: 500 }, (_, at) => beat(String(at))));
      const answer: ManagerMessage = { kind: 'heartbeatAck', heartbeatPeriodMs: 1_000 };
      const answered = heard(agent, 1);
      manager.send(answer);
      expect(await answered).toEqual([answer]);
    });

    test('hands over copies, not the same objects', async () => {
      const message = beat('1');
      agent.send(message);
      const [got] = await heard(manager, 1);
      expect(got).toEqual(message);
      expect(got).not.toBe(message);
    });

    test('carries the largest message, and refuses a larger one to its sender', async () => {
      const room = MAX_MESSAGE_BYTES - encodeAgentMessage(logsEnded('')).byteLength - 8;
      agent.send(logsEnded('x'.repeat(room)));
      const [message] = await heard(manager, 1);
      expect(message?.kind === 'logsEnded' && message.error?.length).toBe(room);
      expect(() => agent.send(logsEnded('x'.repeat(MAX_MESSAGE_BYTES)))).toThrow('split it');
    });

    test('loses no output of tasks, and keeps its order', async () => {
      const count = 200;
      for (let at = 0; at < count; at++) {
        agent.send(output(at));
        agent.send(beat(String(at)));
      }
      agent.send(logsEnded('done'));
      const all = await heard(manager, 2 * count + 1);
      const streams = all.flatMap((message) => (message.kind === 'logs' ? [message.stream] : []));
      const beats = all.flatMap((message) => (message.kind === 'heartbeat' ? [message.sessionId] : []));
      expect(streams).toEqual(Array.from({ length: count }, (_, at) => at));
      expect(beats).toEqual(streams.map(String));
      expect(all.filter(({ kind }) => kind !== 'heartbeat').at(-1)?.kind).toBe('logsEnded');
    });

    test('lets earlier messages arrive when it is closed, tells both sides why, once, and drops what is sent later', async () => {
      const log: string[] = [];
      const ends = [closed(agent, 'agent', log), closed(manager, 'manager', log)];
      agent.send(beat('1'));
      agent.close('done');
      agent.close('again');
      agent.send(beat('2'));
      await Promise.all(ends);
      expect(log.sort()).toEqual(['agent: done', 'heartbeat', 'manager: done']);
    });

    test('tells the agent why a manager closed it', async () => {
      const log: string[] = [];
      const end = closed(agent, 'agent', log);
      manager.onMessage(() => undefined);
      manager.close('it does not lead');
      await end;
      expect(log).toEqual(['agent: it does not lead']);
    });

    test('cuts a receiver off that does not keep up', async () => {
      const reason = new Promise<string>((resolve) => agent.onClose(resolve));
      let isClosed = false;
      reason.then(() => {
        isClosed = true;
      });
      const bytes = new Uint8Array(20 * 1024);
      for (let sent = 0; !isClosed && sent < 20_000; sent++) {
        agent.send({ kind: 'description', sessionId: 's', description: { bytes } as object });
        if (sent % 256 === 0) await new Promise((resolve) => setImmediate(resolve));
      }
      expect(await reason).toContain('does not keep up');
    });

    test('rejects where nobody serves, and when it is given up', async () => {
      await expect(served.nowhere.connect(signal)).rejects.toMatchObject({ kind: 'unavailable' });
      await expect(served.transport.connect(AbortSignal.abort('enough'))).rejects.toMatchObject({
        kind: 'unavailable',
      });
    });
  });
}

function heard<Message>(connection: { onMessage(listener: (message: Message) => void): void }, count: number) {
  return new Promise<Message[]>((resolve) => {
    const all: Message[] = [];
    connection.onMessage((message) => {
      all.push(message);
      if (all.length === count) resolve(all);
    });
  });
}

function closed(connection: AgentConnection | ManagerConnection, name: string, log: string[]): Promise<void> {
  connection.onMessage((message: AgentMessage | ManagerMessage) => log.push(message.kind));
  return new Promise((resolve) =>
    connection.onClose((reason) => {
      log.push(`${name}: ${reason}`);
      resolve();
    }),
  );
}
