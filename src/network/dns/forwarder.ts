import { createSocket } from 'node:dgram';
import { connect } from 'node:net';
import type { Cancel, Clock } from '../../base/index.ts';
import { framed, readMessages } from './message.ts';
import { Quota } from './quota.ts';
import type { ServerAddress } from './resolv-conf.ts';

/** The next server is queried if there is no response within this time. */
const ATTEMPT_DELAY_MS = 1_000;
/** The number of timed attempts per query. Servers are queried again if there are fewer servers than attempts. */
const MAX_ATTEMPTS = 4;
/** Limits on in-flight queries, in total and per client. */
const MAX_IN_FLIGHT = 2_000;
const MAX_IN_FLIGHT_PER_CLIENT = 200;

/** SERVFAIL, NOTIMP and REFUSED. Another server may be able to answer the query. */
const failureCodes: ReadonlySet<number> = new Set([2, 4, 5]);

type ResponseCallback = (response: Buffer | undefined) => void;
type SendQuery = (server: ServerAddress, onResponse: ResponseCallback) => Cancel;

export interface ForwarderOptions {
  readonly clock: Clock;
  /** The host's DNS servers, in the order in which they are queried. */
  readonly servers: () => Promise<readonly ServerAddress[]>;
  /** Reports whether a server that a request names may be queried. By default, all may. */
  readonly isAllowed?: (address: string) => Promise<boolean>;
}

export interface ForwardRequest {
  readonly client: string;
  readonly message: Buffer;
  readonly isTcp: boolean;
  /** How long to wait for a response, in milliseconds. */
  readonly timeoutMs: number;
  /** Overrides the host's DNS servers. */
  readonly servers?: readonly ServerAddress[] | undefined;
}

/** Forwards DNS queries to upstream servers, by default the host's. Queries and responses are relayed unchanged. */
export class Forwarder {
  readonly #options: ForwarderOptions;
  readonly #quota = new Quota(MAX_IN_FLIGHT, MAX_IN_FLIGHT_PER_CLIENT);

  constructor(options: ForwarderOptions) {
    this.#options = options;
  }

  /** Resolves with `undefined` if no server responds or too many queries are in flight. */
  async forward({ client, message, isTcp, timeoutMs, servers }: ForwardRequest): Promise<Buffer | undefined> {
    const release = this.#quota.tryAcquire(client);
    if (release === undefined) return undefined;
    try {
      const upstream = await (servers === undefined ? this.#options.servers() : this.#allowedAmong(servers));
      return await this.#firstResponse(upstream, timeoutMs, (server, onResponse) =>
        isTcp ? queryOverTcp(server, message, onResponse) : queryOverUdp(server, message, onResponse),
      );
    } finally {
      release();
    }
  }

  async #allowedAmong(servers: readonly ServerAddress[]): Promise<readonly ServerAddress[]> {
    const results = await Promise.all(servers.map(({ address }) => this.#options.isAllowed?.(address) ?? true));
    return servers.filter((_server, index) => results[index]);
  }

  /**
   * Resolves with the first successful response, or else the first error response. A slow server can still win after
   * others have been queried.
   */
  #firstResponse(servers: readonly ServerAddress[], timeoutMs: number, send: SendQuery): Promise<Buffer | undefined> {
    const { clock } = this.#options;
    const { promise, resolve } = Promise.withResolvers<Buffer | undefined>();
    const cancels: Cancel[] = [clock.after(timeoutMs, () => resolve(errorResponse))];
    let [attempts, inFlight] = [0, 0];
    let errorResponse: Buffer | undefined;
    const next = (): void => {
      const server = servers[attempts % servers.length];
      if (server === undefined) {
        resolve(undefined);
        return;
      }
      attempts++;
      inFlight++;
      if (attempts < MAX_ATTEMPTS) cancels.push(clock.after(ATTEMPT_DELAY_MS * attempts, next));
      const onResponse: ResponseCallback = (response) => {
        inFlight--;
        if (response !== undefined && !failureCodes.has((response[3] ?? 0) & 15)) return resolve(response);
        errorResponse ??= response;
        if (attempts < servers.length) next();
        else if (inFlight === 0) resolve(errorResponse);
      };
      cancels.push(send(server, onResponse));
    };
    next();
    return promise.finally(() => {
      // Canceling a query can invoke its callback, which must not start another attempt.
      attempts = Number.POSITIVE_INFINITY;
      for (const cancel of cancels) cancel();
    });
  }
}

/** Each query uses its own socket, so that an attacker cannot predict the source port. */
function queryOverUdp({ address, port }: ServerAddress, message: Uint8Array, onResponse: ResponseCallback): Cancel {
  const socket = createSocket(address.includes(':') ? 'udp6' : 'udp4');
  const respondOnce = once(onResponse);
  socket.on('message', (response) => {
    if (isResponseTo(response, message)) respondOnce(response);
  });
  socket.on('error', () => respondOnce(undefined));
  // The callback receives an error if there is no route to the server.
  socket.connect(port, address, (error?: unknown) => {
    if (error === undefined) socket.send(message);
    else respondOnce(undefined);
  });
  return () => socket.close();
}

function queryOverTcp({ address, port }: ServerAddress, message: Uint8Array, onResponse: ResponseCallback): Cancel {
  const stream = connect(port, address);
  stream.write(framed(message));
  const read = async () => {
    for await (const response of readMessages(stream)) if (isResponseTo(response, message)) return response;
    return undefined;
  };
  read().then(onResponse, () => onResponse(undefined));
  return () => stream.destroy();
}

function once(onResponse: ResponseCallback): ResponseCallback {
  let isCalled = false;
  return (response) => {
    if (!isCalled) onResponse(response);
    isCalled = true;
  };
}

function isResponseTo(response: Uint8Array, { 0: high, 1: low }: Uint8Array): boolean {
  return response.length >= 12 && response[0] === high && response[1] === low;
}
