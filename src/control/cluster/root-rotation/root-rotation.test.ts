import { describe, expect, test } from 'vitest';
import { World } from '../../../../test/support/control/world.ts';
import type { Cluster, Node, NodeId } from '../../../model/index.ts';

const DAY = 24 * 3_600;

const tlsInfo = (root: string) => ({
  TrustRoot: root,
  CertIssuerSubject: 'subject',
  CertIssuerPublicKey: `key of ${root}`,
});

/** A cluster whose nodes start with certificates from a first root CA. `renew` completes the requested renewals. */
class Fixture {
  readonly world = new World();
  readonly nodes: readonly NodeId[];

  constructor(count: number) {
    this.changeCluster((cluster) => ({
      ...cluster,
      TLSInfo: tlsInfo('first'),
      Internal: { ...cluster.Internal, RootCACert: 'first', RootCAKey: 'key' },
    }));
    this.nodes = this.world.addNodes(count).map(({ ID }) => ID);
    for (const id of this.nodes) this.reportIssuer(id, 'first');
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

  /** Starts a rotation, as the `ca` package does. */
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
      TLSInfo: { ...tlsInfo(root), TrustRoot: cluster.Internal.RootCACert },
      RootRotationInProgress: true,
      Internal: { ...cluster.Internal, RootRotation },
    }));
  }

  reportIssuer(id: NodeId, root: string): void {
    this.world.changeNode(id, (node) => ({ ...node, Description: { ...node.Description, TLSInfo: tlsInfo(root) } }));
  }

  /** Returns the nodes that were asked for a certificate from `root` and do not report one yet. */
  pendingRenewals(root: string): readonly NodeId[] {
    const { CertIssuerPublicKey: desired } = tlsInfo(root);
    const isPending = ({ Description, Internal }: Node) =>
      Internal.DesiredIssuer === desired && Description?.TLSInfo?.CertIssuerPublicKey !== desired;
    return [...this.world.view.list('node')].filter(isPending).map(({ ID }) => ID);
  }

  renew(root: string): number {
    const pending = this.pendingRenewals(root);
    for (const id of pending) this.reportIssuer(id, root);
    return pending.length;
  }
}

describe('root CA rotation', () => {
  test('requests 30 renewals at a time and completes when all nodes report the new root', () => {
    const fixture = new Fixture(70);
    fixture.rotateTo('second');
    const steps: number[] = [];
    for (let i = 0; i < 4; i++) {
      fixture.world.run(0);
      steps.push(fixture.renew('second'));
    }
    expect(steps).toEqual([30, 30, 10, 0]);
    fixture.world.run(0);
    expect(fixture.cluster).toMatchObject({
      RootRotationInProgress: false,
      TLSInfo: tlsInfo('second'),
      Internal: {
        RootCACert: 'second',
        RootCAKey: 'secret of second',
        WorkerJoinToken: 'worker of second',
        ManagerJoinToken: 'manager of second',
        FormerRoots: [{ CACert: 'first', CrossSignedCACert: 'second by first' }],
      },
    });
    expect(fixture.cluster.Internal).not.toHaveProperty('RootRotation');
  });

  test('requests further renewals when the first 30 time out', () => {
    const fixture = new Fixture(40);
    fixture.rotateTo('second');
    fixture.world.run(9);
    expect(fixture.pendingRenewals('second')).toHaveLength(30);
    fixture.world.run(1);
    expect(fixture.pendingRenewals('second')).toHaveLength(40);
  });

  test('waits 24 hours for a down node, and migrates it when it returns', () => {
    const fixture = new Fixture(2);
    const [upNode, downNode] = fixture.nodes as [NodeId, NodeId];
    fixture.world.changeNode(downNode, (node) => ({
      ...node,
      Status: { State: 'down' },
      Internal: { ...node.Internal, DownSince: fixture.world.clock.now() },
    }));
    fixture.rotateTo('second');
    fixture.world.run(1);
    expect(fixture.pendingRenewals('second')).toEqual([upNode]);
    fixture.renew('second');
    fixture.world.run(DAY - 2);
    expect(fixture.cluster.RootRotationInProgress).toBe(true);
    fixture.world.run(1);
    expect(fixture.cluster.RootRotationInProgress).toBe(false);
    fixture.world.setState(downNode, 'ready');
    fixture.world.run(1);
    expect(fixture.pendingRenewals('second')).toEqual([downNode]);
  });

  test('completes when the last blocking node is removed', () => {
    const fixture = new Fixture(2);
    const [upNode, downNode] = fixture.nodes as [NodeId, NodeId];
    fixture.world.setState(downNode, 'down');
    fixture.rotateTo('second');
    fixture.world.run(1);
    fixture.reportIssuer(upNode, 'second');
    fixture.world.run(1);
    expect(fixture.cluster.RootRotationInProgress).toBe(true);
    fixture.world.removeNode(downNode);
    fixture.world.run(0);
    expect(fixture.cluster.RootRotationInProgress).toBe(false);
  });

  test('is superseded by a second rotation, which renews all nodes again', () => {
    const fixture = new Fixture(3);
    fixture.rotateTo('second');
    fixture.world.run(1);
    fixture.reportIssuer(fixture.nodes[0] as NodeId, 'second');
    fixture.rotateTo('third');
    fixture.world.run(1);
    expect(fixture.renew('third')).toBe(3);
    fixture.world.run(0);
    expect(fixture.cluster.Internal).toMatchObject({
      RootCACert: 'third',
      FormerRoots: [{ CACert: 'first', CrossSignedCACert: 'third by first' }],
    });
  });

  test('continues under a new leader and retries dropped writes', () => {
    const fixture = new Fixture(3);
    fixture.rotateTo('second');
    let remaining = 3;
    fixture.world.shouldDrop = () => remaining-- > 0;
    fixture.world.run(1);
    fixture.world.changeLeader();
    fixture.world.run(11);
    expect(fixture.renew('second')).toBe(3);
    remaining = 1;
    fixture.world.run(1);
    expect(remaining).toBeLessThan(1);
    fixture.world.changeLeader();
    fixture.world.run(1);
    expect(fixture.cluster.RootRotationInProgress).toBe(false);
  });

  test('keeps the last four roots', () => {
    const fixture = new Fixture(1);
    for (const root of ['b', 'c', 'd', 'e', 'f', 'g']) {
      fixture.rotateTo(root);
      fixture.world.run(0);
      fixture.renew(root);
      fixture.world.run(0);
    }
    expect(fixture.cluster.Internal.FormerRoots?.map(({ CACert }) => CACert)).toEqual(['f', 'e', 'd', 'c']);
  });
});

test('does not renew nodes that report no certificate or a current one', () => {
  const fixture = new Fixture(2);
  fixture.world.addNode();
  fixture.world.run(60);
  expect([...fixture.world.view.list('node')].filter(({ Internal }) => Internal.DesiredIssuer !== undefined)).toEqual(
    [],
  );
});
