import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type Agent, type AgentOptions, createAgent, fileStateStorage } from '../../agent/index.ts';
import { messageOf } from '../../base/index.ts';
import { certificateFacts, readKeyFile, type StoredIdentity } from '../../ca/index.ts';
import type { NodeId } from '../../model/index.ts';
import { readBoot } from '../../os/index.ts';
import { memoryTransport } from '../../rpc/index.ts';
import type { EngineContext, MemberContext } from '../context.ts';
import { judgeByRoot } from '../identity/peer-authorization.ts';
import { openPeers } from '../identity/peers.ts';
import { ownerOf } from '../runtime/embedded/embedded.ts';
import type { NodeEngine } from '../runtime/node-engine.ts';
import { TmpfsFiles } from '../runtime/tmpfs-files.ts';
import { type Member, readMember } from './member-file.ts';
import { resignElsewhere } from './role-requests.ts';
import type { SwarmDirectory } from './swarm-directory.ts';

/** What every agent of this daemon has, whoever tells it what to run. */
export async function agentBasics(
  { clock, random, log, node, configuration }: EngineContext & { readonly node: NodeEngine },
  directory: SwarmDirectory,
): Promise<Omit<AgentOptions, 'nodeId' | 'transport'>> {
  const { runDirectory, stateDirectory } = configuration;
  return {
    clock,
    random,
    log,
    bootId: (await readBoot(configuration.bootIdFile)).id,
    engine: node.engine,
    state: fileStateStorage(directory.agentFile),
    files: await TmpfsFiles.open(join(runDirectory, `${ownerOf(stateDirectory)}-secrets`)),
    network: node.network,
    prefersLocalImages: configuration.preferLocalImages,
  };
}

/** Ends all tasks of an agent and removes what they had; what can't be removed is logged. Never rejects. */
export async function endTasks(agent: Agent, context: Pick<EngineContext, 'log'>): Promise<void> {
  try {
    await agent.leave();
  } catch (error) {
    // Only the note that nothing runs any more could not be written, and it goes with the rest.
    context.log.warn({ reason: messageOf(error) }, 'end of the tasks not written down');
  }
}

/**
 * The same for the tasks of a daemon that is gone, or whose swarm could not be started here: found by what it left. A manager leaves the others
 * before.
 */
export async function takeDown(context: MemberContext, directory: SwarmDirectory): Promise<void> {
  await leaveManagers(context, directory);
  const nodeId = await nodeIdOf(directory);
  if (nodeId === undefined) {
    context.log.warn({ directory: directory.path }, 'no node id found: tasks of the swarm may be left behind');
    return;
  }
  const transport = memoryTransport((connection) => connection.close('this node leaves its swarm'));
  const begin = async (): Promise<Agent> => {
    const agent = createAgent({ ...(await agentBasics(context, directory)), nodeId, transport });
    await agent.start();
    return agent;
  };
  const agent = await begin().catch(async (error: unknown) => {
    // What it can't read it would run no more of; the containers are found by their labels.
    context.log.warn({ reason: messageOf(error) }, 'agent state not used');
    await rm(directory.agentFile, { force: true });
    return begin();
  });
  await endTasks(agent, context);
}

/** By the certificate that it left, where that can be read without an unlock key. */
async function leaveManagers(context: MemberContext, directory: SwarmDirectory): Promise<void> {
  const member = await memberOf(directory);
  const others = (member?.managers ?? []).filter(({ nodeId }) => nodeId !== member?.nodeId);
  if (member?.role !== 'manager' || others.length === 0) return;
  let identity: StoredIdentity | undefined;
  try {
    identity = (await readKeyFile(directory.keyFile))?.identity;
  } catch (error) {
    context.log.warn({ error: messageOf(error) }, 'still one of the managers for the others');
  }
  if (identity === undefined) return;
  const { certificate, rootCertificates = [] } = identity;
  const peers = openPeers(context, {
    nodeId: member.nodeId,
    identity: () => identity,
    roots: () => rootCertificates,
    judge: judgeByRoot(certificateFacts(certificate)?.clusterId, context.wall),
    addressOf: (id) => others.find(({ nodeId }) => nodeId === id)?.address,
  });
  try {
    await resignElsewhere(
      peers,
      others.map(({ nodeId }) => nodeId),
      context,
    );
  } finally {
    peers.close('this node leaves its swarm');
  }
}

/** From whichever file can still be read. */
async function memberOf(directory: SwarmDirectory): Promise<Member | undefined> {
  for (const file of [directory.leavingFile, directory.memberFile]) {
    const member = await readMember(file).catch(() => undefined);
    if (member !== undefined) return member;
  }
  return undefined;
}

async function nodeIdOf(directory: SwarmDirectory): Promise<NodeId | undefined> {
  const member = await memberOf(directory);
  if (member !== undefined) return member.nodeId;
  const keys = await readKeyFile(directory.keyFile).catch(() => undefined);
  return keys?.identity?.nodeId as NodeId | undefined; // written by `init` as one
}
