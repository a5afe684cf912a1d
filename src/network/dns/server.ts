import { createSocket, Socket as Datagrams, type RemoteInfo } from 'node:dgram';
import { once } from 'node:events';
import { createServer, type Server, type Socket } from 'node:net';
import { pipeline } from 'node:stream/promises';
import { messageOf } from '../../base/index.ts';
import type { Duty, Held } from '../netd/handoff.ts';
import { NAMES_PORT } from '../plan/host-rules.ts';
import { NAME_SERVER } from '../plan/uplink.ts';
import { framed, messagesOf } from './message.ts';
import { Shares } from './quota.ts';
import type { Place } from './resolv-conf.ts';
import type { Resolver } from './resolver.ts';

/** Questions that may wait while others have the processor, as far as the kernel allows. */
const BUFFER_BYTES = 4 * 1024 * 1024;
/** A client that says nothing on its connection is let go, ms. */
const IDLE_MS = 10_000;
/** Connections, of all tasks and of one. */
const MOST_STREAMS = 1_000;
const MOST_OF_ONE = 100;

export interface NameServerOptions {
  readonly resolver: Resolver;
  readonly log: { warn(facts: Readonly<Record<string, unknown>>, event: string): void };
  /** Instead of where tasks ask; port 0 is any. */
  readonly place?: Place;
}

type Asker = Pick<RemoteInfo, 'address' | 'port'>;

/** A question that waits for others, also as the next keeper gets it: the same in every version. */
interface Begun extends Asker {
  /** In base 64. */
  readonly message: string;
}

/** Where this node's tasks ask for names. */
export class NameServer implements Duty {
  readonly #options: NameServerOptions;
  readonly #shares = new Shares(MOST_STREAMS, MOST_OF_ONE);
  readonly #begun = new Set<Begun>();
  #datagrams: Datagrams | undefined;
  #streams: Server | undefined;

  constructor(options: NameServerOptions) {
    this.#options = options;
  }

  /** While it listens. */
  get port(): number {
    return this.#datagrams?.address().port ?? 0;
  }

  /** Rejects when the address is not there, or the port is taken. */
  async hold(): Promise<void> {
    const { address, port } = this.#options.place ?? { address: NAME_SERVER, port: NAMES_PORT };
    if (this.#datagrams === undefined) {
      const datagrams = createSocket({ type: 'udp4', recvBufferSize: BUFFER_BYTES });
      try {
        await once(datagrams.bind(port, address), 'listening');
      } catch (error) {
        // Node.js leaves it open.
        datagrams.close();
        throw error;
      }
      this.adopt('datagrams', datagrams);
    }
    if (this.#streams === undefined) {
      const streams = createServer();
      await once(streams.listen(this.port, address), 'listening');
      this.adopt('streams', streams);
    }
  }

  *held(): Iterable<readonly [string, Held]> {
    if (this.#datagrams !== undefined) yield ['datagrams', this.#datagrams];
    if (this.#streams !== undefined) yield ['streams', this.#streams];
  }

  adopt(name: string, socket: Held): void {
    socket.on('error', (error: Error) => this.#options.log.warn({ error: error.message }, 'name server'));
    if (name === 'datagrams' && socket instanceof Datagrams) {
      this.#datagrams = socket.on('message', (message, from) => this.#answer(message, from));
    } else if (name === 'streams' && !(socket instanceof Datagrams)) {
      this.#streams = socket.on('connection', (stream) => this.#serve(stream));
    } else socket.close();
  }

  /** Connections go on until their clients have what they asked for. */
  close(): readonly Begun[] {
    this.#datagrams?.close();
    this.#streams?.close();
    this.#datagrams = undefined;
    this.#streams = undefined;
    return [...this.#begun];
  }

  finish(begun: unknown): void {
    for (const question of begun as readonly Begun[]) this.#answer(Buffer.from(question.message, 'base64'), question);
  }

  /** Hot path: bench `dns`. */
  #answer(message: Buffer, from: Asker): void {
    const answer = this.#options.resolver.answer(message, from.address, false);
    if (answer instanceof Promise) void this.#answerLater(answer, message, from);
    else if (answer !== undefined) this.#datagrams?.send(answer, from.port, from.address);
  }

  async #answerLater(answer: Promise<Buffer>, message: Buffer, { address, port }: Asker): Promise<void> {
    const begun = { message: message.toString('base64'), address, port };
    this.#begun.add(begun);
    try {
      this.#datagrams?.send(await answer, port, address);
    } catch (error) {
      this.#options.log.warn({ error: messageOf(error) }, 'question for a name not answered');
    } finally {
      this.#begun.delete(begun);
    }
  }

  /** Questions of one connection, one after the other. A client that breaks off is nobody's trouble but its own. */
  #serve(stream: Socket): void {
    const client = stream.remoteAddress ?? '';
    const giveBack = this.#shares.take(client);
    if (giveBack === undefined) {
      stream.destroy();
      return;
    }
    const { resolver } = this.#options;
    stream.setTimeout(IDLE_MS, () => stream.destroy());
    // Who has asked all that it wants may close its half before it is answered.
    stream.allowHalfOpen = true;
    const answers = async function* (questions: AsyncIterable<Buffer>) {
      for await (const message of messagesOf(questions)) {
        const answer = await resolver.answer(message, client, true);
        if (answer === undefined) return;
        yield framed(answer);
      }
    };
    pipeline(stream, answers, stream).then(giveBack, giveBack);
  }
}
