// @slow

import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import {
  type CertifiedNode,
  clusterWithRoot,
  DAY,
  foreignRoot,
  member,
  runHandshake,
} from '../../test/support/ca/fixtures.ts';
import { rootRotationLoop } from '../control/cluster/root-rotation/index.ts';
import type { Cluster, Node, NodeId, NodeRole } from '../model/index.ts';
import { type Change, Store } from '../store/index.ts';
import { trustInfo } from './authority.ts';
import { parseNodeCertificate } from './certificate-info.ts';
import { certify } from './issue.ts';
import { roleOfToken } from './join-token.ts';
import { changeRoot } from './root-rotation.ts';
import { newSigningRequest } from './signing-request.ts';
import { nodeTlsInfo, trustedRoots } from './trust.ts';
import { verifyManager, verifyPeer } from './verify-peer.ts';

/** TLS handshakes use the system clock. */
const now = Date.now();

/** A cluster with a store, the leader's rotation loop, and nodes that renew on request unless they are offline. */
class TestCluster {
  readonly store = new Store();
  readonly members = new Map<string, CertifiedNode>();
  readonly offline = new Set<string>();
  readonly #loop = rootRotationLoop();
  readonly #random = new SeededRandom(1);

  static async create(): Promise<TestCluster> {
    const env = new TestCluster();
    const cluster = await clusterWithRoot(now);
    env.write([{ kind: 'put', table: 'cluster', object: cluster }]);
    for (const [letter, role] of [
      ['m', 'manager'],
      ['n', 'manager'],
      ['w', 'worker'],
    ] as const)
      await env.add(letter, role);
    return env;
  }

  get cluster(): Cluster {
    const cluster = this.store.cluster();
    if (cluster === undefined) throw new Error('no cluster');
    return cluster;
  }

  member(letter: string): CertifiedNode {
    const found = this.members.get(letter);
    if (found === undefined) throw new Error('no such member');
    return { ...found, node: this.store.get('node', letter.repeat(25) as NodeId) ?? found.node };
  }

  async add(letter: string, role: NodeRole): Promise<void> {
    const created = await member(this.cluster, letter, role, now);
    this.members.set(letter, created);
    this.write([
      { kind: 'put', table: 'node', object: this.#withTlsInfo(created.node, created.credentials.certificate) },
    ]);
  }

  async change(config: Parameters<typeof changeRoot>[1]): Promise<void> {
    const object = await changeRoot(this.cluster, config, { now, random: this.#random });
    if (object !== this.cluster) this.write([{ kind: 'put', table: 'cluster', object }]);
  }

  write(changes: readonly Change[]): void {
    const entry = { version: 1, epoch: 1, storeTime: now, transactions: [{ preconditions: [], changes }] } as const;
    this.#loop.mark(this.store.apply(this.store.index + 1, entry).commit);
  }

  /**
   * Runs one reconcile pass. Online nodes then update their trusted roots and renew their certificates if requested.
   */
  async step(): Promise<void> {
    for (const { changes } of this.#loop.reconcile(this.store, { now, random: this.#random })) this.write(changes);
    for (const [letter, existing] of this.members)
      if (!this.offline.has(letter)) await this.#syncMember(letter, existing);
  }

  async settle(): Promise<void> {
    for (let steps = 0; steps < 4; steps++) await this.step();
  }

  async #syncMember(letter: string, existing: CertifiedNode): Promise<void> {
    const { node } = this.member(letter);
    const roots = trustedRoots(this.cluster);
    this.members.set(letter, { ...existing, roots });
    const { DesiredIssuer } = node.Internal;
    if (DesiredIssuer === undefined || DesiredIssuer === node.Description?.TLSInfo?.CertIssuerPublicKey) return;
    const presented = parseNodeCertificate(existing.credentials.certificate);
    const { request, privateKey } = await newSigningRequest();
    const issued = await certify({ cluster: this.cluster, node, request, now, ...(presented && { presented }) });
    this.members.set(letter, {
      node: issued.node,
      credentials: { certificate: issued.certificate, privateKey },
      roots,
    });
    const object = this.#withTlsInfo(issued.node, issued.certificate);
    this.write([{ kind: 'put', table: 'node', object }]);
  }

  #withTlsInfo(node: Node, certificate: string): Node {
    return { ...node, Description: { TLSInfo: nodeTlsInfo(certificate, trustedRoots(this.cluster)) } };
  }

  /** Asserts that the two nodes accept each other's certificates. The client verifies without a store. */
  async expectMutualTrust(server: string, client: string): Promise<void> {
    const handshake = await runHandshake(this.member(server), this.member(client));
    expect(verifyManager(handshake.server, this.cluster.ID, now), `${client} verifying ${server}`).toMatchObject({
      isAccepted: true,
    });
    expect(verifyPeer(handshake.client, this.store, { now }), `${server} verifying ${client}`).toMatchObject({
      isAccepted: true,
    });
  }
}

const issuersOf = (env: TestCluster) =>
  [...env.store.list('node')].map(({ Description }) => Description?.TLSInfo?.CertIssuerPublicKey);

describe('docker swarm ca --rotate', () => {
  test('keeps all nodes connected throughout, and finishes with a new root and new join tokens', async () => {
    const env = await TestCluster.create();
    const before = env.cluster;
    await env.change({ ForceRotate: 1 });
    expect(env.cluster).toMatchObject({
      RootRotationInProgress: true,
      TLSInfo: { TrustRoot: before.TLSInfo.TrustRoot },
    });
    expect(env.cluster.TLSInfo.CertIssuerPublicKey).not.toBe(before.TLSInfo.CertIssuerPublicKey);
    expect(roleOfToken('worker', env.cluster)).toBe('worker');
    env.offline.add('n');
    for (let steps = 0; steps < 3; steps++) {
      for (const server of ['m', 'n'])
        for (const client of ['m', 'n', 'w']) await env.expectMutualTrust(server, client);
      await env.step();
    }
    expect(env.cluster.RootRotationInProgress).toBe(true);
    env.offline.clear();
    await env.settle();
    for (const server of ['m', 'n']) for (const client of ['m', 'n', 'w']) await env.expectMutualTrust(server, client);
    const { TLSInfo, Internal, RootRotationInProgress } = env.cluster;
    expect(RootRotationInProgress).toBe(false);
    expect(TLSInfo).toEqual(trustInfo(Internal.RootCACert));
    expect(new Set(issuersOf(env))).toEqual(new Set([TLSInfo.CertIssuerPublicKey]));
    expect(trustedRoots(env.cluster)).not.toContain(before.Internal.RootCACert);
    expect(roleOfToken('worker', env.cluster)).toBeUndefined();
    expect(roleOfToken(Internal.WorkerJoinToken, env.cluster)).toBe('worker');
    await env.change({ ForceRotate: 1 });
    expect(env.cluster.RootRotationInProgress).toBe(false);
  });

  test('accepts a node that was offline during two rotations', async () => {
    const env = await TestCluster.create();
    const { node } = env.member('w');
    env.offline.add('w');
    const DownSince = now - 2 * DAY;
    const object: Node = { ...node, Status: { State: 'down' }, Internal: { ...node.Internal, DownSince } };
    env.write([{ kind: 'put', table: 'node', object }]);
    for (const ForceRotate of [1, 2]) {
      await env.change({ ForceRotate });
      await env.settle();
      expect(env.cluster.RootRotationInProgress).toBe(false);
    }
    await env.expectMutualTrust('m', 'w');
    env.offline.clear();
    env.write([{ kind: 'put', table: 'node', object: { ...object, Status: { State: 'ready' } } }]);
    await env.settle();
    await env.expectMutualTrust('m', 'w');
    expect(new Set(issuersOf(env)).size).toBe(1);
  });

  test('switches to a custom root in the middle of another rotation', async () => {
    const env = await TestCluster.create();
    env.offline.add('w');
    await env.change({ ForceRotate: 1 });
    await env.settle();
    const own = await foreignRoot(now, { key: 'RSA 2048', subject: 'O=Company, CN=ca' });
    await env.change({ ForceRotate: 2, SigningCACert: own.certificate, SigningCAKey: own.privateKey });
    await env.step();
    await env.expectMutualTrust('m', 'w');
    await env.expectMutualTrust('n', 'm');
    env.offline.clear();
    await env.settle();
    await env.expectMutualTrust('m', 'w');
    expect(env.cluster.Internal).toMatchObject({ RootCACert: own.certificate, RootCAKey: own.privateKey });
    expect(env.cluster.RootRotationInProgress).toBe(false);
  });
});

describe('a user-supplied root', () => {
  const rotating = async () => {
    const env = await TestCluster.create();
    await env.change({ ForceRotate: 1 });
    return env;
  };

  test('cancels the rotation if it is the current root, and reissues the certificates that were already rotated', async () => {
    const env = await rotating();
    await env.step();
    const { RootCACert: SigningCACert, RootCAKey: SigningCAKey } = env.cluster.Internal;
    await env.change({ ForceRotate: 2, SigningCACert, SigningCAKey });
    expect(env.cluster).toMatchObject({ RootRotationInProgress: false, TLSInfo: trustInfo(SigningCACert) });
    await env.expectMutualTrust('m', 'w');
    await env.settle();
    expect(new Set(issuersOf(env))).toEqual(new Set([env.cluster.TLSInfo.CertIssuerPublicKey]));
  });

  test('leaves the rotation unchanged if it is the target root', async () => {
    const env = await rotating();
    const { RootRotation } = env.cluster.Internal;
    const { CACert: SigningCACert = '', CAKey: SigningCAKey = '' } = RootRotation ?? {};
    await env.change({ ForceRotate: 2, SigningCACert, SigningCAKey });
    expect(env.cluster.Internal.RootRotation).toEqual(RootRotation);
  });

  test('is rejected if it has the current key or cannot be distinguished from the current root', async () => {
    const plain = { hasKeyIdentifier: false, subject: 'CN=company-ca' };
    const current = await foreignRoot(now, plain);
    const cluster = await clusterWithRoot(now, current);
    const context = { now, random: new SeededRandom(1) };
    const change = ({ certificate, privateKey }: typeof current) =>
      changeRoot(cluster, { SigningCACert: certificate, SigningCAKey: privateKey }, context);
    await expect(change(await foreignRoot(now, plain))).rejects.toMatchObject({ code: 'root-same-name' });
    await expect(change(await foreignRoot(now, { ...plain, subject: 'CN=other' }))).resolves.toBeDefined();
    const sameKey = await foreignRoot(now, { subject: 'CN=other', privateKey: current.privateKey });
    await expect(change(sameKey)).rejects.toThrow('Cannot update to a cert with an identical key');
  });
});
