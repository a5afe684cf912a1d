import { isIP } from 'node:net';
import { hostInterfaces } from '../address.ts';
import type { MemberContext } from '../member-context.ts';
import { type MemberFile, writeMember } from './member-file.ts';
import type { SwarmDirectory } from './swarm-directory.ts';

type Interfaces = ReturnType<typeof hostInterfaces>;

/**
 * Updates the member file if the host's address has changed. It also records the engine if the file has none, so that a
 * later start with a different engine is rejected.
 */
export async function refreshMember(
  member: MemberFile,
  { memberFile }: SwarmDirectory,
  { configuration, log }: MemberContext,
): Promise<MemberFile> {
  const moved = withCurrentAddress(member, hostInterfaces());
  if (moved === member && member.engine !== undefined) return member;
  if (moved !== member)
    log.warn({ from: member.advertiseHost, to: moved.advertiseHost }, 'the advertise address of this node has changed');
  const updated: MemberFile = { engine: configuration.engine, ...moved };
  await writeMember(memberFile, updated);
  return updated;
}

/**
 * Returns the interface on which `host` is the only address of its family. An address that shares an interface may be a
 * floating IP that has only moved temporarily.
 */
export function interfaceOf(host: string, interfaces: Interfaces): string | undefined {
  const name = interfaces.find(({ address }) => address === host)?.name;
  return soleAddress(name, isIP(host), interfaces) === host ? name : undefined;
}

/** Returns the member with its interface's current address if the advertised one is gone, or else the same object. */
export function withCurrentAddress(member: MemberFile, interfaces: Interfaces): MemberFile {
  const { advertiseHost: former, advertiseInterface, listenHost, dataPathHost } = member;
  if (interfaces.some(({ address }) => address === former)) return member;
  const host = soleAddress(advertiseInterface, isIP(former), interfaces);
  if (host === undefined) return member;
  return {
    ...member,
    advertiseHost: host,
    ...(listenHost === former && { listenHost: host }),
    ...(dataPathHost === former && { dataPathHost: host }),
  };
}

function soleAddress(name: string | undefined, family: number, interfaces: Interfaces): string | undefined {
  // Ignore the link-local address (169.254/16) that a host assigns itself while it waits for DHCP.
  const candidates = interfaces.filter(
    (entry) => entry.name === name && isIP(entry.address) === family && !entry.address.startsWith('169.254.'),
  );
  return candidates.length === 1 ? candidates[0]?.address : undefined;
}
