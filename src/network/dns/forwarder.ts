import { createSocket } from 'node:dgram';
import { connect } from 'node:net';
import type { Cancel, Clock } from '../../base/index.ts';
import { framed, messagesOf } from './message.ts';
import { Shares } from './quota.ts';
import type { Place } from './resolv-conf.ts';

/** A server that says nothing for so long is not waited for alone, ms. */
const PATIENCE_MS = 1_000;
/** How often anybody is asked, the first server again where there are fewer. */
const MOST_TRIES = 4;
/** Questions under way, of all tasks and of one. */
const MOST_WAITING = 2_000;
const MOST_OF_ONE = 200;

/** Answers of a server that can't say: another may. */
const failures: ReadonlySet<number> = new Set([2, 4, 5]);

type Told = (answer: Buffer | undefined) => void;
type Ask = (server: Place, told: Told) => Cancel;

export interface ForwarderOptions {
  readonly clock: Clock;
  /** Those of the machine, in the order in which they are asked. */
  readonly servers: () => Promise<readonly Place[]>;
}

export interface Forwarded {
  readonly client: string;
  readonly message: Buffer;
  readonly isStream: boolean;
  /** How long an answer is worth waiting for. */
  readonly mostMs: number;
  /** Instead of those of the machine. */
  readonly servers?: readonly Place[] | undefined;
}

/** Asks other name servers, the machine's own unless told otherwise. Questions and answers are passed on as they came. */
export class Forwarder {
  readonly #options: ForwarderOptions;
  readonly #shares = new Shares(MOST_WAITING, MOST_OF_ONE);

  constructor(options: ForwarderOptions) {
    this.#options = options;
  }

  /** `undefined` when nobody can say, or too many questions are under way. */
  async ask({ client, message, isStream, mostMs, servers }: Forwarded): Promise<Buffer | undefined> {
    const giveBack = this.#shares.take(client);
    if (giveBack === undefined) return undefined;
    try {
      return await this.#first(servers ?? (await this.#options.servers()), mostMs, (server, told) =>
        isStream ? byStream(server, message, told) : byDatagram(server, message, told),
      );
    } finally {
      giveBack();
    }
  }

  /** The first good answer, else the first bad one. Who is slow may still be the first when others were asked as well. */
  #first(servers: readonly Place[], mostMs: number, ask: Ask): Promise<Buffer | undefined> {
    const { clock } = this.#options;
    const { promise, resolve } = Promise.withResolvers<Buffer | undefined>();
    const cancels: Cancel[] = [clock.after(mostMs, () => resolve(bad))];
    let [tries, open] = [0, 0];
    let bad: Buffer | undefined;
    const next = (): void => {
      const server = servers[tries % servers.length];
      if (server === undefined) {
        resolve(undefined);
        return;
      }
      tries++;
      open++;
      if (tries < MOST_TRIES) cancels.push(clock.after(PATIENCE_MS * tries, next));
      const told: Told = (answer) => {
        open--;
        if (answer !== undefined && !failures.has((answer[3] ?? 0) & 15)) return resolve(answer);
        bad ??= answer;
        if (tries < servers.length) next();
        else if (open === 0) resolve(bad);
      };
      cancels.push(ask(server, told));
    };
    next();
    return promise.finally(() => {
      // Who is cancelled says so, and nobody else is to be asked then.
      tries = Number.POSITIVE_INFINITY;
      for (const cancel of cancels) cancel();
    });
  }
}

/** From a port of its own, which nobody can guess. */
function byDatagram({ address, port }: Place, message: Uint8Array, told: Told): Cancel {
  const socket = createSocket(address.includes(':') ? 'udp6' : 'udp4');
  const tell = once(told);
  socket.on('message', (answer) => {
    if (isAnswerTo(answer, message)) tell(answer);
  });
  socket.on('error', () => tell(undefined));
  // Called with an error where there is no way there.
  socket.connect(port, address, (error?: unknown) => {
    if (error === undefined) socket.send(message);
    else tell(undefined);
  });
  return () => socket.close();
}

function byStream({ address, port }: Place, message: Uint8Array, told: Told): Cancel {
  const stream = connect(port, address);
  stream.write(framed(message));
  const read = async () => {
    for await (const answer of messagesOf(stream)) if (isAnswerTo(answer, message)) return answer;
    return undefined;
  };
  read().then(told, () => told(undefined));
  return () => stream.destroy();
}

function once(told: Told): Told {
  let isTold = false;
  return (answer) => {
    if (!isTold) told(answer);
    isTold = true;
  };
}

function isAnswerTo(answer: Uint8Array, { 0: high, 1: low }: Uint8Array): boolean {
  return answer.length >= 12 && answer[0] === high && answer[1] === low;
}
