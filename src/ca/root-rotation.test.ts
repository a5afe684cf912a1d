import { describe, expect, test } from 'vitest';
import { SeededRandom } from '../../test/support/base/seeded-random.ts';
import { clusterWithRoot, DAY, foreignRoot, type Member, meet, member } from '../../test/support/ca/fixtures.ts';
import { rootRotationLoop } from '../control/root-rotation/index.ts';
import type { Cluster, Node, NodeId, NodeRole } from '../model/index.ts';
import { type Change, Store } from '../store/index.ts';
import { trustInfo } from './authority.ts';
import { certificateFacts } from './certificate-info.ts';
import { certify } from './issue.ts';
import { roleOfToken } from './join-token.ts';
import { changeRoot } from './root-rotation.ts';
import { newSigningRequest } from './signing-request.ts';
import { shownTrust, trustedRoots } from './trust.ts';
import { judgeManager, judgePeer } from './verify-peer.ts';

/** Handshakes go by the machine's clock. */
const now = Date.now();

/** A cluster in a store, the leader's loop, and nodes that do as they are asked unless they are away. */
class Scene {
  readonly store = new Store();
  readonly members = new Map<string, Member>();
  readonly away = new Set<string>();
  readonly #loop = rootRotationLoop();
  readonly #random = new SeededRandom(1);

  static async begin(): Promise<Scene> {
    const scene = new Scene();
    const cluster = await clusterWithRoot(now);
    scene.write([{ kind: 'put', table: 'cluster', object: cluster }]);
    for (const [letter, role] of [
      ['m', 'manager'],
      ['n', 'manager'],
      ['w', 'worker'],
    ] as const)
      await scene.add(letter, role);
    return scene;
  }

  get cluster(): Cluster {
    const cluster = this.store.cluster();
    if (cluster === undefined) throw new Error('no cluster');
    return cluster;
  }

  member(letter: string): Member {
    const found = this.members.get(letter);
    if (found === undefined) throw new Error('no such member');
    return { ...found, node: this.store.get('node', letter.repeat(25) as NodeId) ?? found.node };
  }

  async add(letter: string, role: NodeRole): Promise<void> {
    const made = await member(this.cluster, letter, role, now);
    this.members.set(letter, made);
    this.write([{ kind: 'put', table: 'node', object: this.#described(made.node, made.own.certificate) }]);
  }

  async change(config: Parameters<typeof changeRoot>[1]): Promise<void> {
    const object = await changeRoot(this.cluster, config, { now, random: this.#random });
    if (object !== this.cluster) this.write([{ kind: 'put', table: 'cluster', object }]);
  }

  write(changes: readonly Change[]): void {
    const entry = { version: 1, epoch: 1, storeTime: now, transactions: [{ preconditions: [], changes }] } as const;
    this.#loop.mark(this.store.apply(this.store.index + 1, entry).commit);
  }

  /** One act of the leader; nodes that it asked get a new certificate, and trust what the cluster does. */
  async step(): Promise<void> {
    for (const { changes } of this.#loop.act(this.store, { now, random: this.#random })) this.write(changes);
    for (const [letter, known] of this.members) if (!this.away.has(letter)) await this.#follow(letter, known);
  }

  async settle(): Promise<void> {
    for (let steps = 0; steps < 4; steps++) await this.step();
  }

  async #follow(letter: string, known: Member): Promise<void> {
    const { node } = this.member(letter);
    const roots = trustedRoots(this.cluster);
    this.members.set(letter, { ...known, roots });
    const { WantedIssuer } = node.Internal;
    if (WantedIssuer === undefined || WantedIssuer === node.Description?.TLSInfo?.CertIssuerPublicKey) return;
    const shown = certificateFacts(known.own.certificate);
    const { request, privateKey } = await newSigningRequest();
    const issued = await certify({ cluster: this.cluster, node, request, now, ...(shown && { shown }) });
    this.members.set(letter, { node: issued.node, own: { certificate: issued.certificate, privateKey }, roots });
    const object = this.#described(issued.node, issued.certificate);
    this.write([{ kind: 'put', table: 'node', object }]);
  }

  #described(node: Node, certificate: string): Node {
    return { ...node, Description: { TLSInfo: shownTrust(certificate, trustedRoots(this.cluster)) } };
  }

  /** Whether the two accept each other, the client as a node that has no store. */
  async understand(server: string, client: string): Promise<void> {
    const met = await meet(this.member(server), this.member(client));
    expect(judgeManager(met.server, this.cluster.ID, now), `${client} of ${server}`).toMatchObject({
      isAccepted: true,
    });
    expect(judgePeer(met.client, this.store, { now }), `${server} of ${client}`).toMatchObject({ isAccepted: true });
  }
}

const issuersOf = (scene: Scene) =>
  [...scene.store.list('node')].map(({ Description }) => Description?.TLSInfo?.CertIssuerPublicKey);

describe('docker swarm ca --rotate', () => {
  test('leaves nobody outside at any moment, and ends with another root and other tokens', async () => {
    const scene = await Scene.begin();
    const before = scene.cluster;
    await scene.change({ ForceRotate: 1 });
    expect(scene.cluster).toMatchObject({
      RootRotationInProgress: true,
      TLSInfo: { TrustRoot: before.TLSInfo.TrustRoot },
    });
    expect(scene.cluster.TLSInfo.CertIssuerPublicKey).not.toBe(before.TLSInfo.CertIssuerPublicKey);
    expect(roleOfToken('worker', scene.cluster)).toBe('worker');
    scene.away.add('n');
    for (let steps = 0; steps < 3; steps++) {
      for (const server of ['m', 'n']) for (const client of ['m', 'n', 'w']) await scene.understand(server, client);
      await scene.step();
    }
    expect(scene.cluster.RootRotationInProgress).toBe(true);
    scene.away.clear();
    await scene.settle();
    for (const server of ['m', 'n']) for (const client of ['m', 'n', 'w']) await scene.understand(server, client);
    const { TLSInfo, Internal, RootRotationInProgress } = scene.cluster;
    expect(RootRotationInProgress).toBe(false);
    expect(TLSInfo).toEqual(trustInfo(Internal.RootCACert));
    expect(new Set(issuersOf(scene))).toEqual(new Set([TLSInfo.CertIssuerPublicKey]));
    expect(trustedRoots(scene.cluster)).not.toContain(before.Internal.RootCACert);
    expect(roleOfToken('worker', scene.cluster)).toBeUndefined();
    expect(roleOfToken(Internal.WorkerJoinToken, scene.cluster)).toBe('worker');
    await scene.change({ ForceRotate: 1 });
    expect(scene.cluster.RootRotationInProgress).toBe(false);
  });

  test('takes a node back that was away while the root changed twice', async () => {
    const scene = await Scene.begin();
    const { node } = scene.member('w');
    scene.away.add('w');
    const DownSince = now - 2 * DAY;
    const object: Node = { ...node, Status: { State: 'down' }, Internal: { ...node.Internal, DownSince } };
    scene.write([{ kind: 'put', table: 'node', object }]);
    for (const ForceRotate of [1, 2]) {
      await scene.change({ ForceRotate });
      await scene.settle();
      expect(scene.cluster.RootRotationInProgress).toBe(false);
    }
    await scene.understand('m', 'w');
    scene.away.clear();
    scene.write([{ kind: 'put', table: 'node', object: { ...object, Status: { State: 'ready' } } }]);
    await scene.settle();
    await scene.understand('m', 'w');
    expect(new Set(issuersOf(scene)).size).toBe(1);
  });

  test('to a root of one’s own, in the middle of another rotation', async () => {
    const scene = await Scene.begin();
    scene.away.add('w');
    await scene.change({ ForceRotate: 1 });
    await scene.settle();
    const own = await foreignRoot(now, { key: 'RSA 2048', subject: 'O=Company, CN=ca' });
    await scene.change({ ForceRotate: 2, SigningCACert: own.certificate, SigningCAKey: own.privateKey });
    await scene.step();
    await scene.understand('m', 'w');
    await scene.understand('n', 'm');
    scene.away.clear();
    await scene.settle();
    await scene.understand('m', 'w');
    expect(scene.cluster.Internal).toMatchObject({ RootCACert: own.certificate, RootCAKey: own.privateKey });
    expect(scene.cluster.RootRotationInProgress).toBe(false);
  });
});

describe('a root that is given', () => {
  const rotating = async () => {
    const scene = await Scene.begin();
    await scene.change({ ForceRotate: 1 });
    return scene;
  };

  test('gives the rotation up when it is the one in force; nodes that had a new certificate get one of it again', async () => {
    const scene = await rotating();
    await scene.step();
    const { RootCACert: SigningCACert, RootCAKey: SigningCAKey } = scene.cluster.Internal;
    await scene.change({ ForceRotate: 2, SigningCACert, SigningCAKey });
    expect(scene.cluster).toMatchObject({ RootRotationInProgress: false, TLSInfo: trustInfo(SigningCACert) });
    await scene.understand('m', 'w');
    await scene.settle();
    expect(new Set(issuersOf(scene))).toEqual(new Set([scene.cluster.TLSInfo.CertIssuerPublicKey]));
  });

  test('leaves the rotation as it is when that leads to it', async () => {
    const scene = await rotating();
    const { RootRotation } = scene.cluster.Internal;
    const { CACert: SigningCACert = '', CAKey: SigningCAKey = '' } = RootRotation ?? {};
    await scene.change({ ForceRotate: 2, SigningCACert, SigningCAKey });
    expect(scene.cluster.Internal.RootRotation).toEqual(RootRotation);
  });

  test('is refused with the key of the current one, and when nodes could not tell the two apart', async () => {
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
