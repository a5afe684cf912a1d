import { trustedRoots } from '../../../ca/index.ts';
import type { Node, NodeRole } from '../../../model/index.ts';
import type { ClusterLevel, RemoteManager, Trust } from '../../../rpc/index.ts';
import type { Commit } from '../../../store/index.ts';
import type { DispatcherOptions } from '../options.ts';
import type { Session } from './session.ts';

interface ClusterInfo {
  readonly managers: readonly RemoteManager[];
  readonly role: NodeRole;
  readonly trust: Trust;
  readonly level?: ClusterLevel;
}

type Recipient = Pick<Session, 'nodeId' | 'send'>;

export interface ClusterInfoPublisherOptions extends Pick<DispatcherOptions, 'view' | 'managers'> {
  readonly sessions: { values(): Iterable<Recipient> };
}

/** Keeps agents informed of the manager list, the trusted root certificates, the feature level and their own role. */
export class ClusterInfoPublisher {
  readonly #options: ClusterInfoPublisherOptions;
  #sentManagers: readonly RemoteManager[] = [];
  #sentSettings = '';

  constructor(options: ClusterInfoPublisherOptions) {
    this.#options = options;
  }

  /** Records the current values as sent. New sessions receive them in their first message. */
  reset(): void {
    this.#sentManagers = this.#options.managers();
    this.#sentSettings = this.#settingsKey();
  }

  get haveManagersChanged(): boolean {
    return this.#options.managers() !== this.#sentManagers;
  }

  infoFor({ Internal: { Role, DesiredIssuer } }: Node): ClusterInfo {
    const level = this.#level();
    return {
      managers: this.#options.managers(),
      role: Role,
      trust: { rootCertificates: this.#roots(), ...(DesiredIssuer !== undefined && { desiredIssuer: DesiredIssuer }) },
      ...(level !== undefined && { level }),
    };
  }

  /** Updates every session if the manager list, the root certificates or the feature level has changed. */
  onCommit({ changes }: Commit): void {
    const haveSettingsChanged =
      changes.some(({ table }) => table === 'cluster') && this.#settingsKey() !== this.#sentSettings;
    if (!this.haveManagersChanged && !haveSettingsChanged) return;
    this.reset();
    for (const session of this.#options.sessions.values()) this.#send(session);
  }

  /** Updates one session if its node has a new role or needs a certificate from another issuer. */
  onNodeChanged(session: Recipient, before: Node | undefined, { Internal: { Role, DesiredIssuer } }: Node): void {
    if (before?.Internal.Role !== Role || before.Internal.DesiredIssuer !== DesiredIssuer) this.#send(session);
  }

  #send(session: Recipient): void {
    const node = this.#options.view.get('node', session.nodeId);
    if (node !== undefined) session.send({ kind: 'cluster', ...this.infoFor(node) });
  }

  #roots(): readonly string[] {
    const cluster = this.#options.view.cluster();
    return cluster === undefined ? [] : trustedRoots(cluster);
  }

  #level(): ClusterLevel | undefined {
    const cluster = this.#options.view.cluster();
    if (cluster === undefined) return undefined;
    const { FeatureLevel: featureLevel, FeatureVersion: featureVersion } = cluster.Internal;
    return { featureLevel, ...(featureVersion !== undefined && { featureVersion }) };
  }

  #settingsKey(): string {
    return `${this.#level()?.featureLevel} ${this.#roots().join('')}`;
  }
}
