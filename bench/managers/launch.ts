import { type ChildProcess, fork } from 'node:child_process';
import { join } from 'node:path';
import type { Cluster } from '../../src/model/index.ts';
import type { RemoteManager } from '../../src/rpc/index.ts';
import { clusterWithRoot, member } from '../../test/support/ca/fixtures.ts';
import type { ManagerOptions } from './manager.ts';
import { freePorts } from './ports.ts';

export interface Managers {
  readonly cluster: Cluster;
  /** The first process is the bootstrap manager. */
  readonly processes: readonly ChildProcess[];
  readonly addresses: readonly RemoteManager[];
}

/**
 * Launches three managers on loopback. Each process runs `program` and receives a `ManagerOptions` message. Their Raft
 * logs are in `directory`.
 */
export async function launchManagers(directory: string, program: string): Promise<Managers> {
  const cluster = await clusterWithRoot(Date.now());
  const ports = await freePorts(3);
  const members = await Promise.all(
    ports.map(async (port, at) => {
      const created = await member(cluster, 'xyz'.charAt(at), 'manager', Date.now());
      // These managers run no agents. Mark them as down, so that the leader does not expect heartbeats from them.
      const Status = { State: 'down' } as const;
      const ManagerStatus = { Reachability: 'unknown', Addr: `127.0.0.1:${port}` } as const;
      return { port, member: { ...created, node: { ...created.node, Status, ManagerStatus } } };
    }),
  );
  const nodes = members.map(({ member: { node } }) => node);
  const processes = members.map((entry, at) => {
    // Use a separate process group, so that Ctrl-C reaches only the benchmark, which then cleans up.
    const child = fork(program, { detached: true });
    const logDirectory = join(directory, entry.member.node.ID);
    child.send({ ...entry, logDirectory, cluster, nodes, isBootstrap: at === 0 } satisfies ManagerOptions);
    return child;
  });
  const addresses = members.map(({ port, member: { node } }) => ({ nodeId: node.ID, address: `127.0.0.1:${port}` }));
  return { cluster, processes, addresses };
}
