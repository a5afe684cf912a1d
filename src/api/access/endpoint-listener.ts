import { once } from 'node:events';
import type { Server } from 'node:https';
import { isIP, type Socket } from 'node:net';
import type { TlsOptions } from 'node:tls';
import { isDeepStrictEqual } from 'node:util';
import { type Instant, messageOf, Semaphore } from '../../base/index.ts';
import { newSigningRequest, signEndpointCertificate } from '../../ca/index.ts';
import { type HttpsEndpoint, proxySettings } from '../../model/index.ts';
import type { ApiPorts } from '../ports.ts';
import { endpointOf, wallTime } from './identity.ts';

/** A manager replaces its certificate this often. Each one is valid for three times as long. */
const RENEWAL_MS = 30 * 24 * 3_600_000;
/** When the endpoint closes, responses get this long to finish. One of them may confirm that change. */
const CLOSE_GRACE_MS = 1_000;

export const isHostName = (name: string): boolean => isIP(name) !== 0 || /^(\*\.)?[\w-]+(\.[\w-]+)*$/.test(name);

type Settings = NonNullable<ReturnType<typeof desiredSettings>>;

/** Keeps this node's HTTPS listener in line with the cluster's settings. Only a running manager listens. */
export class EndpointListener {
  readonly #ports: ApiPorts;
  readonly #createServer: (tls: TlsOptions) => Server;
  readonly #lock = new Semaphore(1);
  #current: { readonly server: Server; readonly sockets: Set<Socket>; settings: Settings } | undefined;
  #error: string | undefined;
  #isClosed = false;

  constructor(ports: ApiPorts, createServer: (tls: TlsOptions) => Server) {
    this.#ports = ports;
    this.#createServer = createServer;
  }

  /** Applies the current settings. It never rejects, but logs a failure once and resolves with its message. */
  reconcile(): Promise<string | undefined> {
    return this.#lock.run(async () => {
      try {
        await this.#apply(this.#isClosed ? undefined : desiredSettings(this.#ports));
        this.#error = undefined;
      } catch (error) {
        if (messageOf(error) !== this.#error) this.#ports.log.warn({ error }, 'cannot serve the HTTPS endpoint');
        this.#error = messageOf(error);
      }
      return this.#error;
    });
  }

  async close(): Promise<void> {
    this.#isClosed = true;
    await this.reconcile();
  }

  async #apply(settings: Settings | undefined): Promise<void> {
    if (isDeepStrictEqual(settings, this.#current?.settings)) return;
    if (settings === undefined) return this.#stop();
    const tls = await this.#tlsOptions(settings);
    if (this.#current?.settings.port === settings.port) {
      this.#current.server.setSecureContext(tls);
      this.#current.settings = settings;
      return;
    }
    // The handshake proves that the client has the key of its certificate. The store decides whether that is valid.
    const server = this.#createServer({ ...tls, requestCert: true, rejectUnauthorized: false });
    const sockets = new Set<Socket>();
    server.on('connection', (socket: Socket) => sockets.add(socket.once('close', () => sockets.delete(socket))));
    await once(server.listen(settings.port), 'listening');
    server.on('error', (error) => this.#ports.log.warn({ error }, 'cannot accept an HTTPS connection'));
    // The previous port stays open until the new one works, so that a remote administrator can correct a mistake.
    this.#stop();
    this.#current = { server, sockets, settings };
  }

  #stop(): void {
    if (this.#current === undefined) return;
    const { server, sockets } = this.#current;
    this.#current = undefined;
    const cancel = this.#ports.clock.after(CLOSE_GRACE_MS, () => {
      for (const socket of sockets) socket.destroy();
    });
    server.close(cancel);
  }

  async #tlsOptions({ issuer, crossCertificates, supplied, hosts }: Settings): Promise<TlsOptions> {
    // Naming the CA keeps browsers from offering unrelated client certificates.
    const common = { ca: issuer.certificate, minVersion: 'TLSv1.2' } as const;
    if (supplied !== undefined) return { ...common, cert: supplied.Certificate, key: supplied.Key };
    const { request, privateKey: key } = await newSigningRequest();
    const now = wallTime(this.#ports);
    const leaf = await signEndpointCertificate(issuer, request, { hosts }, { now, expiresAt: now + 3 * RENEWAL_MS });
    return { ...common, key, cert: [leaf, ...crossCertificates].join('\n') };
  }
}

/** Returns the certificates that link the CA to its predecessors. There are none after the grace period of a rotation. */
export function crossCertificatesOf({ Internal: { Rotation } }: HttpsEndpoint, now: Instant): readonly string[] {
  return Rotation !== undefined && now < Rotation.GraceUntil ? Rotation.CrossCertificates : [];
}

function desiredSettings(ports: ApiPorts) {
  const view = ports.swarm.manager()?.view();
  const endpoint = view && endpointOf(view);
  if (view === undefined || !endpoint?.Spec.Enabled) return undefined;
  const { Spec, Internal } = endpoint;
  const membership = ports.swarm.membership();
  const { nodeId = '', nodeAddr = '' } =
    membership.kind === 'active' || membership.kind === 'pending' ? membership : {};
  const hostname = view.get('node', nodeId)?.Description?.Hostname ?? '';
  const floatingAddress = proxySettings(view.cluster()?.Spec)?.FloatingAddress ?? '';
  return {
    port: Spec.Port,
    issuer: { certificate: Internal.CACert, privateKey: Internal.CAKey },
    crossCertificates: crossCertificatesOf(endpoint, wallTime(ports)),
    supplied: Internal.Tls,
    hosts: [...Spec.Names, nodeAddr, floatingAddress, hostname, 'localhost', '127.0.0.1'].filter(isHostName),
    renewalPeriod: Math.floor(wallTime(ports) / RENEWAL_MS),
  };
}
