/** The hosts on which a cluster is restored: machines that are reached over SSH, or those of a lab. */
import { messageOf } from '../../../base/index.ts';
import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import { COMMAND, commandLine } from '../../../model/index.ts';
import { execOutput } from '../../../os/index.ts';
import { type Membership, type PreparedMachines, type Report, readJoinTokens } from '../../../provision/index.ts';
import type { prepareFirstLogin } from '../../access/first-login.ts';
import type { summarizeLab } from '../../other/lab-output.ts';
import { selfCommand } from '../../shared/executable.ts';
import { printPlain } from '../../shared/output.ts';
import { usageError } from '../../shared/volumes/errors.ts';

export interface RestoreTarget {
  /** The host that is or becomes the first manager. */
  readonly first: { readonly name: string; readonly daemon: DaemonAddress; readonly address: string };
  readonly hasCluster: boolean;
  /** Joins the hosts that are not members yet, and tells the user how to reach the cluster. */
  join(availability: 'active' | 'pause'): Promise<void>;
}

export function overSsh(
  { first, address, hasCluster, join }: PreparedMachines,
  login: Awaited<ReturnType<typeof prepareFirstLogin>>,
): RestoreTarget {
  return {
    first: { name: first.target, daemon: first.daemon, address },
    hasCluster,
    async join(availability) {
      const managers = await join(availability);
      // The services must come back even if this machine cannot reach the dashboard.
      try {
        await login.checkContext(first);
        await login.logIn(managers, { isRestored: true });
      } catch (error) {
        first.report(`warning: you are not logged in: ${messageOf(error)}`);
      }
    },
  };
}

/** It runs `ruche lab`, whose code the client package does not have. */
export async function openLab(name: string, report: Report): Promise<RestoreTarget> {
  const [program = '', ...args] = selfCommand;
  const labs: Array<ReturnType<typeof summarizeLab>> = JSON.parse(
    await execOutput(program, [...args, 'lab', 'ls', '--json']),
  );
  const [first, ...others] = labs.find(({ Name }) => Name === name)?.Hosts ?? [];
  if (first === undefined)
    throw usageError(
      `there is no such lab; create it with: ${commandLine(COMMAND.labUp, '--lab', name, '--no-swarm', '--managers', '1', '--workers', '0')}`,
    );
  const isMember = async (socket: string) =>
    (await fetchApi<{ Swarm: Membership }>(socket, '/info')).Swarm.LocalNodeState !== 'inactive';
  return {
    first: { name: first.Name, daemon: first.Socket, address: first.Addr },
    hasCluster: await isMember(first.Socket),
    async join(Availability) {
      const tokens = await readJoinTokens(first.Socket);
      for (const { Name, Role, Socket, Addr } of others) {
        if (await isMember(Socket)) continue;
        report(Name, `joining the cluster as ${Addr}`);
        const JoinToken = Role === 'manager' ? tokens.Manager : tokens.Worker;
        const body = { ListenAddr: '0.0.0.0', AdvertiseAddr: Addr, RemoteAddrs: [first.Addr], JoinToken, Availability };
        await fetchApi(Socket, '/swarm/join', { body, timeoutMs: 0 });
      }
      printPlain(`To use the cluster, run: export DOCKER_HOST=unix://${first.Socket}`);
    },
  };
}
