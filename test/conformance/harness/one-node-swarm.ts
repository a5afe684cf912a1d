import {
  apiError,
  type ManagerPort,
  type ResolvedInit,
  type ResolvedJoin,
  type SwarmControl,
  type SwarmMembership,
} from '../../../src/api/index.ts';
import { baseError, type Cancel, type Clock, type Random } from '../../../src/base/index.ts';
import { changeUnlockKey, parseCustomRoot, parseJoinToken } from '../../../src/ca/index.ts';
import { ingressNetwork } from '../../../src/manager/bootstrap.ts';
import type { Cluster, ClusterId, NetworkId, Node, NodeId, NodeRole, SwarmSpec } from '../../../src/model/index.ts';
import { featureLevels, newId, timestamp } from '../../../src/model/index.ts';
import type { Commit, View } from '../../../src/store/index.ts';
import { MemoryManager } from './memory-manager.ts';

const pem = '-----BEGIN CERTIFICATE-----\nMIIBajCCARCgAwIBAgIU\n-----END CERTIFICATE-----\n';
const tlsInfo = { TrustRoot: pem, CertIssuerSubject: 'MBMxETAPBgNVBAMTCHN3YXJtLWNh', CertIssuerPublicKey: 'MFkw' };

/** An in-memory `SwarmControl` for a single-manager swarm. It replaces the daemon's certificate and disk handling. */
export class OneNodeSwarm implements SwarmControl {
  /** Receives every commit, including the one that creates the cluster. */
  onApplied: ((commit: Commit, view: View) => void) | undefined;
  readonly #clock: Clock;
  readonly #random: Random;
  readonly #hostname: string;
  readonly #listeners = new Set<(commit: Commit) => void>();
  #manager: MemoryManager | undefined;
  #membership: SwarmMembership = { kind: 'inactive' };

  constructor(clock: Clock, random: Random, hostname: string) {
    this.#clock = clock;
    this.#random = random;
    this.#hostname = hostname;
  }

  membership(): SwarmMembership {
    return this.#membership;
  }

  manager(): ManagerPort | undefined {
    return this.#manager;
  }

  async init(init: ResolvedInit): Promise<NodeId> {
    const node = this.#firstNode(init);
    const ingressId = newId(this.#random) as NetworkId;
    const manager = new MemoryManager(this.#clock, this.#random, node.ID);
    manager.watch((commit) => {
      this.onApplied?.(commit, manager.view());
      for (const listener of this.#listeners) listener(commit);
    });
    await manager.update(() => ({
      preconditions: [],
      changes: [
        { kind: 'put', table: 'cluster', object: this.#cluster(init), newVersion: true },
        { kind: 'put', table: 'node', object: node, newVersion: true },
        { kind: 'put', table: 'network', object: ingressNetwork(ingressId), newVersion: true },
      ],
    }));
    manager.start();
    this.#manager = manager;
    const addr = `${init.advertise.host}:${init.advertise.port}`;
    const remoteManagers = [{ NodeID: node.ID, Addr: addr }];
    this.#membership = {
      kind: 'active',
      role: 'manager',
      nodeId: node.ID,
      nodeAddr: init.advertise.host,
      remoteManagers,
      addresses: init,
    };
    return node.ID;
  }

  /** Does nothing, because this node is already the only manager. */
  async forceNewCluster(): Promise<NodeId> {
    if (this.#membership.kind !== 'active') throw apiError('not-a-manager');
    return this.#membership.nodeId;
  }

  hasLostManagers(): boolean {
    return false;
  }

  async join(join: ResolvedJoin): Promise<void> {
    parseJoinToken(join.request.JoinToken ?? '');
    throw baseError('not-implemented', { what: 'joining a swarm' });
  }

  async leave(): Promise<void> {
    this.#manager?.stop();
    this.#manager = undefined;
    this.#membership = { kind: 'inactive' };
  }

  /** Only validates the configuration, because the fake root CA cannot sign certificates. */
  async changeRoot(cluster: Cluster, config: SwarmSpec['CAConfig']): Promise<Cluster> {
    await parseCustomRoot(config, this.#clock.now());
    return cluster;
  }

  changeUnlockKey(cluster: Cluster, isRotated: boolean): Cluster {
    return changeUnlockKey(cluster, isRotated, this.#random);
  }

  async unlock(): Promise<void> {
    throw apiError('swarm-not-locked');
  }

  newJoinToken(_role: NodeRole): string {
    return `SWMTKN-1-${newId(this.#random)}${newId(this.#random)}-${newId(this.#random)}`;
  }

  interfaces() {
    return [
      { name: 'lo', address: '127.0.0.1', isLoopback: true },
      { name: 'eth0', address: '192.0.2.7', isLoopback: false },
      { name: 'eth1', address: '198.51.100.7', isLoopback: false },
    ];
  }

  watchCommits(listener: (commit: Commit) => void): Cancel {
    this.#listeners.add(listener);
    return () => void this.#listeners.delete(listener);
  }

  #firstNode(init: ResolvedInit): Node {
    const now = timestamp(this.#clock.now());
    return {
      ID: newId(this.#random) as NodeId,
      Version: { Index: 0 },
      CreatedAt: now,
      UpdatedAt: now,
      Spec: { Role: 'manager', Availability: init.request.Availability ?? 'active' },
      Description: {
        Hostname: this.#hostname,
        Platform: { Architecture: 'x86_64', OS: 'linux' },
        Resources: { NanoCPUs: 4_000_000_000, MemoryBytes: 8 * 2 ** 30 },
        Engine: { EngineVersion: '0.0.0', Plugins: [{ Type: 'Log', Name: 'json-file' }] },
        TLSInfo: tlsInfo,
      },
      Status: { State: 'ready', Addr: init.advertise.host },
      ManagerStatus: { Reachability: 'reachable', Addr: `${init.advertise.host}:${init.advertise.port}` },
      Internal: { Revision: 0, Role: 'manager', Membership: 'accepted' },
    };
  }

  #cluster(init: ResolvedInit): Cluster {
    const now = timestamp(this.#clock.now());
    const { request } = init;
    return {
      ID: newId(this.#random) as ClusterId,
      Version: { Index: 0 },
      CreatedAt: now,
      UpdatedAt: now,
      Spec: request.Spec ?? {},
      TLSInfo: tlsInfo,
      RootRotationInProgress: false,
      DefaultAddrPool: request.DefaultAddrPool ?? [],
      SubnetSize: request.SubnetSize ?? 0,
      DataPathPort: request.DataPathPort ?? 0,
      Internal: {
        Revision: 0,
        RootCACert: pem,
        RootCAKey: '',
        WorkerJoinToken: this.newJoinToken('worker'),
        ManagerJoinToken: this.newJoinToken('manager'),
        Epoch: 1,
        FeatureLevel: featureLevels.NewestLevel,
      },
    };
  }
}
