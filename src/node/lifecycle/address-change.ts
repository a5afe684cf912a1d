import { isIP } from 'node:net';
import { machineInterfaces } from '../address.ts';
import type { MemberContext } from '../context.ts';
import { type Member, writeMember } from './member-file.ts';
import type { SwarmDirectory } from './swarm-directory.ts';

type Interfaces = ReturnType<typeof machineInterfaces>;

/** Notes a new address of the machine; and its engine where that was not kept yet, so that a later start on another one is refused. */
export async function asOfNow(
  member: Member,
  { memberFile }: SwarmDirectory,
  { configuration, log }: MemberContext,
): Promise<Member> {
  const moved = onThisMachine(member, machineInterfaces());
  if (moved === member && member.engine !== undefined) return member;
  if (moved !== member) log.warn({ from: member.advertiseHost, to: moved.advertiseHost }, 'this node has moved');
  const noted: Member = { engine: configuration.engine, ...moved };
  await writeMember(memberFile, noted);
  return noted;
}

/** The interface that has this address and no other of its family. One among several may be floating, and just elsewhere for now. */
export function interfaceOf(host: string, interfaces: Interfaces): string | undefined {
  const name = interfaces.find(({ address }) => address === host)?.name;
  return soleAddress(name, isIP(host), interfaces) === host ? name : undefined;
}

/** The member at the address that its interface has now, where the machine has the former one no more; else the same object. */
export function onThisMachine(member: Member, interfaces: Interfaces): Member {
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
  // A machine gives itself one of 169.254/16 while it waits for its own.
  const own = interfaces.filter(
    (one) => one.name === name && isIP(one.address) === family && !one.address.startsWith('169.254.'),
  );
  return own.length === 1 ? own[0]?.address : undefined;
}
