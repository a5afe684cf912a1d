import { type ChildProcess, fork } from 'node:child_process';
import { join } from 'node:path';
import type { Cluster } from '../../src/model/index.ts';
import type { RemoteManager } from '../../src/rpc/index.ts';
import { clusterWithRoot, member } from '../../test/support/ca/fixtures.ts';
import type { ManagerStart } from './manager.ts';
import { freePorts } from './ports.ts';

export interface Managers {
  readonly cluster: Cluster;
  /** The first is the founder. */
  readonly processes: readonly ChildProcess[];
  readonly addresses: readonly RemoteManager[];
}

/** Three managers on loopback, each a process that runs `program` and is sent a `ManagerStart`; their logs are in `directory`. */
export async function launchManagers(directory: string, program: string): Promise<Managers> {
  const cluster = await clusterWithRoot(Date.now());
  const ports = await freePorts(3);
  const members = await Promise.all(
    ports.map(async (port, at) => {
      const made = await member(cluster, 'xyz'.charAt(at), 'manager', Date.now());
      // Without agents: else the leader would miss them.
      const Status = { State: 'down' } as const;
      const ManagerStatus = { Reachability: 'unknown', Addr: `127.0.0.1:${port}` } as const;
      return { port, member: { ...made, node: { ...made.node, Status, ManagerStatus } } };
    }),
  );
  const nodes = members.map(({ member: { node } }) => node);
  const processes = members.map((one, at) => {
    // In a process group of its own: an interrupt from the terminal must reach the bench first.
    const child = fork(program, { detached: true });
    const logDirectory = join(directory, one.member.node.ID);
    child.send({ ...one, logDirectory, cluster, nodes, isFounder: at === 0 } satisfies ManagerStart);
    return child;
  });
  const addresses = members.map(({ port, member: { node } }) => ({ nodeId: node.ID, address: `127.0.0.1:${port}` }));
  return { cluster, processes, addresses };
}
