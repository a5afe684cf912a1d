import { findRouteSecret } from '../../../control/index.ts';
import {
  claimedRoutes,
  type HostCertificate,
  isIngressNode,
  passwordSecretNames,
  type ServedCertificate,
  type Service,
} from '../../../model/index.ts';
import type { Changed, Commit, View } from '../../../store/index.ts';
import type { Session } from './session.ts';

/** A certificate with its key has at most 15 kB, so a message stays far below the size limit. */
const CERTIFICATES_PER_MESSAGE = 100;

type Recipient = Pick<Session, 'nodeId' | 'send'>;

export interface CertificatePublisherOptions {
  readonly view: View;
  readonly sessions: { values(): Iterable<Recipient> };
}

/**
 * Sends the certificates of the HTTP ingress, with their private keys, to the ingress nodes and to no others. They are
 * not part of the assignments, because agents write those to disk. The same applies to the password files of routes.
 */
export class CertificatePublisher {
  readonly #options: CertificatePublisherOptions;
  /** The sessions that have been sent all certificates. */
  readonly #subscribers = new Set<Recipient>();
  /** The names of the secrets that a subscriber may have as password files. */
  readonly #sentSecrets = new Set<string>();

  constructor(options: CertificatePublisherOptions) {
    this.#options = options;
  }

  /** Sends all certificates to a new session, or after a snapshot was restored, if its node is an ingress node. */
  sendAll(session: Recipient): void {
    if (!this.#isEntitled(session)) {
      if (!this.#subscribers.delete(session)) return;
      session.send({ kind: 'certificates', put: [], hosts: [] });
      for (const Secret of this.#sentSecrets)
        session.send({ kind: 'certificates', put: [], passwordFiles: [{ Secret, Data: '' }] });
      return;
    }
    this.#subscribers.add(session);
    for (const name of new Set([...this.#options.view.list('service')].flatMap(passwordSecretsOf)))
      this.#sendPasswordFile([session], name);
    // The list of host names comes last, because a node that has just started takes it for the end.
    send(session, [...this.#options.view.list('certificate')], this.#hosts());
  }

  forget(session: Recipient): void {
    this.#subscribers.delete(session);
  }

  clear(): void {
    this.#subscribers.clear();
    this.#sentSecrets.clear();
  }

  /** Starts or stops sending certificates to a session whose node may have become, or ceased to be, an ingress node. */
  checkEntitlement(session: Recipient): void {
    if (this.#isEntitled(session) !== this.#subscribers.has(session)) this.sendAll(session);
  }

  onCommit({ changes }: Commit): void {
    const put: HostCertificate[] = [];
    let hasRemovals = false;
    for (const changed of changes) {
      if (changed.table === 'cluster' && changed.before?.Version.Index !== changed.after?.Version.Index)
        for (const session of this.#options.sessions.values()) this.checkEntitlement(session);
      for (const name of this.#changedSecrets(changed)) this.#sendPasswordFile(this.#subscribers, name);
      if (changed.table !== 'certificate') continue;
      if (changed.after === undefined) hasRemovals = true;
      else if (changed.after.Internal.Chain !== changed.before?.Internal.Chain) put.push(changed.after);
    }
    if (put.length === 0 && !hasRemovals) return;
    const hosts = hasRemovals ? this.#hosts() : undefined;
    for (const session of this.#subscribers) send(session, put, hosts);
  }

  /** Returns the password files that a service has started to use, or whose secret was removed. A secret's data never changes. */
  #changedSecrets(changed: Changed): readonly string[] {
    if (changed.table === 'service') {
      const earlier = passwordSecretsOf(changed.before);
      return passwordSecretsOf(changed.after).filter((name) => !earlier.includes(name));
    }
    if (changed.table !== 'secret' || changed.after !== undefined) return [];
    const name = changed.before?.Spec.Name ?? '';
    return this.#sentSecrets.has(name) ? [name] : [];
  }

  #sendPasswordFile(sessions: Iterable<Recipient>, Secret: string): void {
    const Data = findRouteSecret(this.#options.view, Secret)?.Internal.Data ?? '';
    if (Data === '') this.#sentSecrets.delete(Secret);
    else this.#sentSecrets.add(Secret);
    for (const session of sessions) session.send({ kind: 'certificates', put: [], passwordFiles: [{ Secret, Data }] });
  }

  #isEntitled({ nodeId }: Recipient): boolean {
    const { view } = this.#options;
    const node = view.get('node', nodeId);
    return node !== undefined && isIngressNode(view.cluster()?.Spec, node);
  }

  #hosts(): readonly string[] {
    return Array.from(this.#options.view.list('certificate'), ({ Spec }) => Spec.Host);
  }
}

function passwordSecretsOf(service: Service | undefined): readonly string[] {
  return service === undefined ? [] : passwordSecretNames(claimedRoutes(service));
}

function send(session: Recipient, certificates: readonly HostCertificate[], hosts?: readonly string[]): void {
  for (let start = 0; start < certificates.length; start += CERTIFICATES_PER_MESSAGE)
    session.send({
      kind: 'certificates',
      put: certificates.slice(start, start + CERTIFICATES_PER_MESSAGE).map(served),
    });
  if (hosts !== undefined) session.send({ kind: 'certificates', put: [], hosts });
}

function served({ Spec, Internal }: HostCertificate): ServedCertificate {
  return { Host: Spec.Host, Pem: `${Internal.Chain}\n${Internal.Key}` };
}
