import { createSocket, Socket as Datagrams, type RemoteInfo } from 'node:dgram';
import { once } from 'node:events';
import { createServer, type Server, type Socket } from 'node:net';
import { pipeline } from 'node:stream/promises';
import { messageOf } from '../../base/index.ts';
import type { HandoffSocket, NetdService } from '../netd/handoff.ts';
import { DNS_PORT } from '../plan/host-rules.ts';
import { NAME_SERVER } from '../plan/uplink.ts';
import { framed, readMessages } from './message.ts';
import { Quota } from './quota.ts';
import type { ServerAddress } from './resolv-conf.ts';
import type { Resolver } from './resolver.ts';

/** The receive buffer holds queries while this process waits for the CPU. The kernel may cap its size. */
const BUFFER_BYTES = 4 * 1024 * 1024;
/** An idle TCP connection is closed after this time. */
const IDLE_TIMEOUT_MS = 10_000;
/** Limits on TCP connections, in total and per client. */
const MAX_CONNECTIONS = 1_000;
const MAX_CONNECTIONS_PER_CLIENT = 100;

export interface DnsServerOptions {
  readonly resolver: Resolver;
  readonly log: { warn(fields: Readonly<Record<string, unknown>>, message: string): void };
  /** Overrides the default listen address. Port 0 selects a free port. */
  readonly listenAddress?: ServerAddress;
}

type ClientAddress = Pick<RemoteInfo, 'address' | 'port'>;

/** An in-flight forwarded query. It is passed to the next netd on an upgrade, so the format must stay compatible. */
interface PendingQuery extends ClientAddress {
  /** The query, encoded as base64. */
  readonly message: string;
}

/** The embedded DNS server for this node's tasks. */
export class DnsServer implements NetdService {
  readonly #options: DnsServerOptions;
  readonly #quota = new Quota(MAX_CONNECTIONS, MAX_CONNECTIONS_PER_CLIENT);
  readonly #pending = new Set<PendingQuery>();
  #udp: Datagrams | undefined;
  #tcp: Server | undefined;

  constructor(options: DnsServerOptions) {
    this.#options = options;
  }

  /** The port that the server listens on, or 0 if it is closed. */
  get port(): number {
    return this.#udp?.address().port ?? 0;
  }

  /** Opens the sockets that are not open yet. Rejects if the address does not exist or the port is in use. */
  async listen(): Promise<void> {
    const { address, port } = this.#options.listenAddress ?? { address: NAME_SERVER, port: DNS_PORT };
    if (this.#udp === undefined) {
      const udp = createSocket({ type: 'udp4', recvBufferSize: BUFFER_BYTES });
      try {
        await once(udp.bind(port, address), 'listening');
      } catch (error) {
        // Node.js leaves the socket open when `bind` fails.
        udp.close();
        throw error;
      }
      this.adopt('udp', udp);
    }
    if (this.#tcp === undefined) {
      const tcp = createServer();
      await once(tcp.listen(this.port, address), 'listening');
      this.adopt('tcp', tcp);
    }
  }

  *sockets(): Iterable<readonly [string, HandoffSocket]> {
    if (this.#udp !== undefined) yield ['udp', this.#udp];
    if (this.#tcp !== undefined) yield ['tcp', this.#tcp];
  }

  adopt(name: string, socket: HandoffSocket): void {
    socket.on('error', (error: Error) => this.#options.log.warn({ error: error.message }, 'DNS server socket error'));
    if (name === 'udp' && socket instanceof Datagrams) {
      this.#udp = socket.on('message', (message, from) => this.#respond(message, from));
    } else if (name === 'tcp' && !(socket instanceof Datagrams)) {
      this.#tcp = socket.on('connection', (stream) => this.#serve(stream));
    } else socket.close();
  }

  /** Stops listening and returns the in-flight queries. Open TCP connections are still served. */
  close(): readonly PendingQuery[] {
    this.#udp?.close();
    this.#tcp?.close();
    this.#udp = undefined;
    this.#tcp = undefined;
    return [...this.#pending];
  }

  resume(pending: unknown): void {
    for (const query of pending as readonly PendingQuery[]) this.#respond(Buffer.from(query.message, 'base64'), query);
  }

  /** This is a hot path (see the `dns` benchmark). */
  #respond(message: Buffer, from: ClientAddress): void {
    const response = this.#options.resolver.resolve(message, from.address, false);
    if (response instanceof Promise) void this.#respondLater(response, message, from);
    else if (response !== undefined) this.#udp?.send(response, from.port, from.address);
  }

  async #respondLater(response: Promise<Buffer>, message: Buffer, { address, port }: ClientAddress): Promise<void> {
    const pending = { message: message.toString('base64'), address, port };
    this.#pending.add(pending);
    try {
      this.#udp?.send(await response, port, address);
    } catch (error) {
      this.#options.log.warn({ error: messageOf(error) }, 'failed to answer DNS query');
    } finally {
      this.#pending.delete(pending);
    }
  }

  /** Serves the queries of one TCP connection in order. Errors from a client that disconnects are ignored. */
  #serve(stream: Socket): void {
    const client = stream.remoteAddress ?? '';
    const release = this.#quota.tryAcquire(client);
    if (release === undefined) {
      stream.destroy();
      return;
    }
    const { resolver } = this.#options;
    stream.setTimeout(IDLE_TIMEOUT_MS, () => stream.destroy());
    // A client may half-close the connection before it has received all responses.
    stream.allowHalfOpen = true;
    const responses = async function* () {
      // By default, the iterator would destroy the socket after the last query, and with it any unsent responses.
      for await (const message of readMessages(stream.iterator({ destroyOnReturn: false }))) {
        const response = await resolver.resolve(message, client, true);
        if (response === undefined) return void stream.destroy();
        yield framed(response);
      }
    };
    pipeline(responses, stream).then(release, release);
  }
}
