import { type Instant, messageOf } from '../../base/index.ts';
import { isUnlistedRejection } from '../../ca/index.ts';
import type { Manager } from '../../manager/index.ts';
import type { NodeId } from '../../model/index.ts';
import { agentTransport, nodeRole, type Peers } from '../../rpc/index.ts';
import { managerAddress } from '../address.ts';
import { nodeError } from '../errors.ts';
import type { NodeIdentity } from '../identity/node-identity.ts';
import { nodeAuthorizer } from '../identity/peer-authorization.ts';
import { openPeers } from '../identity/peers.ts';
import type { MemberContext } from '../member-context.ts';
import { AgentTransport, localTransport, ReconnectBackoff } from './agent-transport.ts';
import { isFormerManager } from './former-manager.ts';
import { identifyManager } from './join.ts';
import { KnownManagers } from './known-managers.ts';
import type { ManagerComponent } from './manager-component.ts';
import type { MemberFile } from './member-file.ts';

/** A worker that has had no session for this long may have missed the removal of a manager. A usual failover is faster. */
const MAX_UNVERIFIED_GAP_MS = 10_000;

export interface MemberConnectionsOptions {
  readonly context: MemberContext;
  readonly identity: NodeIdentity;
  readonly member: () => MemberFile;
  /** Returns the manager component, while this node runs one. */
  readonly component: () => ManagerComponent | undefined;
  readonly persist: (change: Partial<MemberFile>) => Promise<void>;
}

/** A member's connections to other nodes. It decides which peers are accepted, and which manager the agent uses. */
export class MemberConnections {
  readonly knownManagers: KnownManagers;
  readonly peers: Peers;
  readonly transport: AgentTransport;
  readonly #options: MemberConnectionsOptions;
  readonly #reconnectBackoff = new ReconnectBackoff();
  /** When the agent began to look for a manager, unless it has found one. The downtime before a start is unknown. */
  #searchingSince: Instant | undefined = Number.NEGATIVE_INFINITY;

  constructor(options: MemberConnectionsOptions) {
    const { context, identity, component } = options;
    const { clock, wall, random } = context;
    const member = options.member();
    this.#options = options;
    this.knownManagers = new KnownManagers(member.nodeId, member.managers, random);
    this.peers = openPeers(context, {
      nodeId: member.nodeId,
      identity: () => identity.identity(),
      roots: () => identity.roots(),
      authorize: nodeAuthorizer(() => this.#authorizationState(), identity.certificateInfo.clusterId, wall),
      catchUp: async () => await component()?.syncStore(),
      addressOf: (nodeId) =>
        managerAddress(
          this.manager?.view().get('node', nodeId),
          this.knownManagers.addressOf(nodeId),
          component()?.isCurrent === true,
        ),
    });
    const remote = agentTransport({ peers: this.peers, clock, random, manager: (chosen) => chosen });
    this.transport = new AgentTransport({
      local: () => this.manager && localTransport(this.manager, member.advertiseHost, context.schedule),
      remote: {
        connect: async (signal, suggested) => {
          const target = this.knownManagers.next(suggested);
          if (target !== undefined) await this.#rejectFormerManager(target, signal);
          return await remote.connect(signal, target);
        },
      },
      hasOthers: () => this.knownManagers.hasOthers,
    });
  }

  /** The local manager, while this node runs one. */
  get manager(): Manager | undefined {
    return this.#options.component()?.manager;
  }

  /** The local manager, unless its state is stale and there are other managers to use. */
  get authoritativeManager(): Manager | undefined {
    const isCurrent = this.#options.component()?.isCurrent === true;
    return isCurrent || !this.knownManagers.hasOthers ? this.manager : undefined;
  }

  /**
   * Records the manager at an address and directs the agent to it, without waiting for a session. Rejects if no manager
   * of this swarm is there, or with `certificate-replaced` if the swarm no longer accepts this identity.
   */
  async useManagerAt(address: string, signal: AbortSignal): Promise<void> {
    const { context, identity, component, persist } = this.#options;
    const found = await identifyManager(address, identity, context, signal);
    const managers = [found, ...this.knownManagers.all.filter(({ nodeId }) => nodeId !== found.nodeId)];
    this.knownManagers.update(managers);
    component()?.setManagers(managers);
    await persist({ managers });
    this.knownManagers.prefer(found.nodeId);
    this.transport.redirect('this node was given a new manager address');
    // After any other failure, the agent may still get a session in time.
    const [probe] = await Promise.allSettled([this.peers.call(found.nodeId, nodeRole, undefined, { signal })]);
    const replaced = probe.status === 'rejected' ? this.#asReplacedCertificate(messageOf(probe.reason)) : undefined;
    if (replaced !== undefined) throw replaced;
  }

  /** Records that the agent has a session, which keeps the list of managers up to date. */
  onSession(): void {
    this.#searchingSince = undefined;
  }

  /** Explains to the user why the agent has no session, and what to do if that will not change. */
  explainSessionProblem(problem: string): string {
    return this.#asReplacedCertificate(problem)?.message ?? `this node is not connected to a manager: ${problem}`;
  }

  /**
   * Moves the agent's session to a manager that no longer accepts this node as a manager. That manager may have forced
   * a new cluster while this node and others continue the old one. The session then delivers the new role, and the
   * agent follows the later epoch.
   */
  reconnectTo(manager: NodeId): void {
    if (!this.#reconnectBackoff.tryAttempt(this.#options.context.clock.now())) return;
    this.knownManagers.prefer(manager);
    this.transport.redirect('another manager does not recognize this node as a manager');
  }

  /** Starts new sessions, because a session begins with the node description, which names the certificate's issuer. */
  useNewCertificate(): void {
    this.peers.renew();
    this.transport.reopen('this node has a new certificate');
  }

  async #rejectFormerManager(nodeId: NodeId, signal: AbortSignal): Promise<void> {
    const { clock, log } = this.#options.context;
    const { role } = this.#options.member();
    this.#searchingSince ??= clock.now();
    const hasRecentList = clock.now() - this.#searchingSince < MAX_UNVERIFIED_GAP_MS;
    if (hasRecentList || role !== 'worker') return;
    if (!(await isFormerManager(this.peers, nodeId, this.knownManagers.others, signal))) return;
    log.warn({ nodeId }, 'skipped a manager that the other managers have demoted or removed');
    throw nodeError('former-manager', { nodeId });
  }

  /** A manager that rejects a connection sends only text. This is the one place that classifies it. */
  #asReplacedCertificate(rejection: string): Error | undefined {
    if (!isUnlistedRejection(rejection)) return undefined;
    return nodeError('certificate-replaced', { role: this.#options.member().role });
  }

  #authorizationState() {
    const member = this.#options.member();
    if (member.role === 'worker') return undefined;
    const component = this.#options.component();
    // A manager that is starting with force-new-cluster must not accept any of the former managers.
    const isCurrent = component?.isCurrent ?? member.forceNewCluster === true;
    return { store: this.manager?.view(), isCurrent, isInExpiryGrace: component?.isInExpiryGrace === true };
  }
}
