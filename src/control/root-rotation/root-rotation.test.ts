import { describe, expect, test } from 'vitest';
import { World } from '../../../test/support/control/world.ts';
import type { Cluster, Node, NodeId } from '../../model/index.ts';

const DAY = 24 * 3_600;

const infoOf = (root: string) => ({
  TrustRoot: root,
  CertIssuerSubject: 'subject',
  CertIssuerPublicKey: `key of ${root}`,
});

/** Nodes that show the certificate of a first root, and get new ones when they are asked and `renew` is called. */
class Scene {
  readonly world = new World();
  readonly nodes: readonly NodeId[];

  constructor(count: number) {
    this.changeCluster((cluster) => ({
      ...cluster,
      TLSInfo: infoOf('first'),
      Internal: { ...cluster.Internal, RootCACert: 'first', RootCAKey: 'key' },
    }));
    this.nodes = this.world.addNodes(count).map(({ ID }) => ID);
    for (const id of this.nodes) this.show(id, 'first');
  }

  get cluster(): Cluster {
    const cluster = this.world.view.cluster();
    if (cluster === undefined) throw new Error('no cluster');
    return cluster;
  }

  changeCluster(change: (cluster: Cluster) => Cluster): void {
    const object = change(this.cluster);
    this.world.apply([{ preconditions: [], changes: [{ kind: 'put', table: 'cluster', object }] }]);
  }

  /** As `changeRoot` in `ca/` does it. */
  rotateTo(root: string): void {
    const RootRotation = {
      CACert: root,
      CAKey: `secret of ${root}`,
      CrossSignedCACert: `${root} by ${this.cluster.Internal.RootCACert}`,
      WorkerJoinToken: `worker of ${root}`,
      ManagerJoinToken: `manager of ${root}`,
    };
    this.changeCluster((cluster) => ({
      ...cluster,
      TLSInfo: { ...infoOf(root), TrustRoot: cluster.Internal.RootCACert },
      RootRotationInProgress: true,
      Internal: { ...cluster.Internal, RootRotation },
    }));
  }

  show(id: NodeId, root: string): void {
    this.world.changeNode(id, (node) => ({ ...node, Description: { ...node.Description, TLSInfo: infoOf(root) } }));
  }

  /** Those that were asked for a certificate of `root` and do not show one. */
  asked(root: string): readonly NodeId[] {
    const { CertIssuerPublicKey: wanted } = infoOf(root);
    const isAsked = ({ Description, Internal }: Node) =>
      Internal.WantedIssuer === wanted && Description?.TLSInfo?.CertIssuerPublicKey !== wanted;
    return [...this.world.view.list('node')].filter(isAsked).map(({ ID }) => ID);
  }

  renew(root: string): number {
    const asked = this.asked(root);
    for (const id of asked) this.show(id, root);
    return asked.length;
  }
}

describe('a rotation of the root', () => {
  test('asks thirty nodes at a time, and ends when all show the new root', () => {
    const scene = new Scene(70);
    scene.rotateTo('second');
    const steps: number[] = [];
    for (let i = 0; i < 4; i++) {
      scene.world.run(0);
      steps.push(scene.renew('second'));
    }
    expect(steps).toEqual([30, 30, 10, 0]);
    scene.world.run(0);
    expect(scene.cluster).toMatchObject({
      RootRotationInProgress: false,
      TLSInfo: infoOf('second'),
      Internal: {
        RootCACert: 'second',
        RootCAKey: 'secret of second',
        WorkerJoinToken: 'worker of second',
        ManagerJoinToken: 'manager of second',
        FormerRoots: [{ CACert: 'first', CrossSignedCACert: 'second by first' }],
      },
    });
    expect(scene.cluster.Internal).not.toHaveProperty('RootRotation');
  });

  test('does not wait for thirty that do not answer before it asks the others', () => {
    const scene = new Scene(40);
    scene.rotateTo('second');
    scene.world.run(9);
    expect(scene.asked('second')).toHaveLength(30);
    scene.world.run(1);
    expect(scene.asked('second')).toHaveLength(40);
  });

  test('waits for a node that is down for a day, and no longer; then leads it to the new root when it is back', () => {
    const scene = new Scene(2);
    const [here, gone] = scene.nodes as [NodeId, NodeId];
    scene.world.changeNode(gone, (node) => ({
      ...node,
      Status: { State: 'down' },
      Internal: { ...node.Internal, DownSince: scene.world.clock.now() },
    }));
    scene.rotateTo('second');
    scene.world.run(1);
    expect(scene.asked('second')).toEqual([here]);
    scene.renew('second');
    scene.world.run(DAY - 2);
    expect(scene.cluster.RootRotationInProgress).toBe(true);
    scene.world.run(1);
    expect(scene.cluster.RootRotationInProgress).toBe(false);
    scene.world.setState(gone, 'ready');
    scene.world.run(1);
    expect(scene.asked('second')).toEqual([gone]);
  });

  test('ends when the last node that it waits for is removed', () => {
    const scene = new Scene(2);
    const [here, gone] = scene.nodes as [NodeId, NodeId];
    scene.world.setState(gone, 'down');
    scene.rotateTo('second');
    scene.world.run(1);
    scene.show(here, 'second');
    scene.world.run(1);
    expect(scene.cluster.RootRotationInProgress).toBe(true);
    scene.world.removeNode(gone);
    scene.world.run(0);
    expect(scene.cluster.RootRotationInProgress).toBe(false);
  });

  test('gives way to a second one, for which all are asked again', () => {
    const scene = new Scene(3);
    scene.rotateTo('second');
    scene.world.run(1);
    scene.show(scene.nodes[0] as NodeId, 'second');
    scene.rotateTo('third');
    scene.world.run(1);
    expect(scene.renew('third')).toBe(3);
    scene.world.run(0);
    expect(scene.cluster.Internal).toMatchObject({
      RootCACert: 'third',
      FormerRoots: [{ CACert: 'first', CrossSignedCACert: 'third by first' }],
    });
  });

  test('goes on under a new leader, which finds what came to nothing', () => {
    const scene = new Scene(3);
    scene.rotateTo('second');
    let left = 3;
    scene.world.loses = () => left-- > 0;
    scene.world.run(1);
    scene.world.changeLeader();
    scene.world.run(11);
    expect(scene.renew('second')).toBe(3);
    left = 1;
    scene.world.run(1);
    expect(left).toBeLessThan(1);
    scene.world.changeLeader();
    scene.world.run(1);
    expect(scene.cluster.RootRotationInProgress).toBe(false);
  });

  test('remembers the last four roots', () => {
    const scene = new Scene(1);
    for (const root of ['b', 'c', 'd', 'e', 'f', 'g']) {
      scene.rotateTo(root);
      scene.world.run(0);
      scene.renew(root);
      scene.world.run(0);
    }
    expect(scene.cluster.Internal.FormerRoots?.map(({ CACert }) => CACert)).toEqual(['f', 'e', 'd', 'c']);
  });
});

test('nodes that show no certificate, or the right one, are left alone', () => {
  const scene = new Scene(2);
  scene.world.addNode();
  scene.world.run(60);
  expect([...scene.world.view.list('node')].filter(({ Internal }) => Internal.WantedIssuer !== undefined)).toEqual([]);
});
