import { isIPv4 } from 'node:net';
import type { ContainerInspect } from '../../../engine/index.ts';
import { askedByNode, hasOwnNameServer, isLoopbackAddress } from '../../../model/index.ts';
import { machineNameServers, NAME_SERVER } from '../../../network/index.ts';

/** What a Docker Engine reads where the machine's own file names systemd-resolved alone. */
const BEHIND_RESOLVED = '/run/systemd/resolve/resolv.conf';

export interface ContainerNameServers {
  /** Whom its node asks for other names, where not the machine's. */
  readonly nameServers?: readonly string[] | undefined;
  /** Whom it asks instead of its node, which answers in their place. */
  readonly otherNameServers?: readonly string[];
}

/** Of a container of a Docker Engine that is in these subnets of the cluster now. */
export async function containerNameServers(
  { HostConfig, Config }: Pick<ContainerInspect, 'HostConfig' | 'Config'>,
  subnets: readonly string[],
): Promise<ContainerNameServers> {
  const given = HostConfig?.Dns ?? [];
  if (given.includes(NAME_SERVER))
    return { nameServers: askedByNode(given.filter((address) => address !== NAME_SERVER)) };
  // One that serves names itself may be among those whom the node would ask for it.
  if (hasOwnNameServer(given, subnets) || '53/udp' in (Config.ExposedPorts ?? {})) return {};
  const servers = given.length > 0 ? given.filter(isOutside) : await ofMachine();
  return servers.length === 0 ? {} : { nameServers: servers, otherNameServers: servers };
}

async function ofMachine(): Promise<readonly string[]> {
  const inFile = async (file?: string) =>
    (await machineNameServers(file)).map(({ address }) => address).filter(isOutside);
  const named = await inFile();
  return named.length > 0 ? named : await inFile(BEHIND_RESOLVED);
}

function isOutside(address: string): boolean {
  return isIPv4(address) && !isLoopbackAddress(address);
}
