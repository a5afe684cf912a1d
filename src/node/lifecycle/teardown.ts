import { rm } from 'node:fs/promises';
import { uptime } from 'node:os';
import { type Agent, type AgentOptions, createAgent, fileStateStorage } from '../../agent/index.ts';
import { messageOf } from '../../base/index.ts';
import { parseNodeCertificate, readKeyFile, type StoredIdentity } from '../../ca/index.ts';
import type { NodeId } from '../../model/index.ts';
import { readBoot } from '../../os/index.ts';
import { memoryTransport } from '../../rpc/index.ts';
import type { EngineContext } from '../context.ts';
import { rootAuthorizer } from '../identity/peer-authorization.ts';
import { openPeers } from '../identity/peers.ts';
import type { MemberContext } from '../member-context.ts';
import { secretsDirectory } from '../runtime/embedded/embedded.ts';
import { stopIngressProxy } from '../runtime/ingress.ts';
import type { NodeEngine } from '../runtime/node-engine.ts';
import { defaultPidsLimit } from '../runtime/pids-limit.ts';
import { TmpfsFiles } from '../runtime/tmpfs-files.ts';
import { type MemberFile, readMember, readNodeId } from './member-file.ts';
import { resignViaPeers } from './role-requests.ts';
import type { SwarmDirectory } from './swarm-directory.ts';

/** Returns the agent options that do not depend on the node's identity or its manager connection. */
export async function commonAgentOptions(
  { clock, random, log, node, configuration }: EngineContext & { readonly node: NodeEngine },
  directory: SwarmDirectory,
): Promise<Omit<AgentOptions, 'nodeId' | 'transport'>> {
  const { volumes } = node;
  return {
    clock,
    random,
    log,
    hostUptimeMs: () => uptime() * 1000,
    bootId: (await readBoot(configuration.bootIdFile)).id,
    engine: node.engine,
    ...(volumes && { exec: (id, command, signal) => volumes.exec(id, command, signal) }),
    state: fileStateStorage(directory.agentFile),
    files: await TmpfsFiles.open(secretsDirectory(configuration)),
    network: node.network,
    prefersLocalImages: configuration.preferLocalImages,
    defaultPidsLimit: await defaultPidsLimit(configuration.taskPidsLimit),
  };
}

/** Stops all of an agent's tasks and removes their resources. Failures are logged. Never rejects. */
export async function stopAllTasks(agent: Agent, context: Pick<MemberContext, 'log' | 'node'>): Promise<void> {
  try {
    await agent.leave();
  } catch (error) {
    // Only the final agent state could not be written, and that file is deleted with the swarm directory anyway.
    context.log.warn({ reason: messageOf(error) }, 'failed to persist the agent state after stopping the tasks');
  }
  // The logs are signed for this node's ID, so no manager would accept them again.
  await context.node.taskLogs?.archive
    .clear()
    .catch((error: unknown) =>
      context.log.warn({ reason: messageOf(error) }, 'failed to delete the logs of past tasks'),
    );
  await context.node.taskLogs?.access
    .clear()
    .catch((error: unknown) => context.log.warn({ reason: messageOf(error) }, 'failed to delete the access logs'));
}

/** Removes the tasks of a member that is not running, using the state on disk. A manager first resigns from Raft. */
export async function tearDown(context: MemberContext, directory: SwarmDirectory): Promise<void> {
  await resignFromStoredState(context, directory);
  await stopIngressProxy(context.configuration, context.clock);
  const nodeId = await readStoredNodeId(directory);
  if (nodeId === undefined) {
    context.log.warn({ directory: directory.path }, "no node ID found; the swarm's tasks may be left behind");
    return;
  }
  const transport = memoryTransport((connection) => connection.close('this node is leaving the swarm'));
  const startAgent = async (): Promise<Agent> => {
    const agent = createAgent({ ...(await commonAgentOptions(context, directory)), nodeId, transport });
    await agent.start();
    return agent;
  };
  const agent = await startAgent().catch(async (error: unknown) => {
    // The unreadable state is not needed, because the agent finds the containers by their labels.
    context.log.warn({ reason: messageOf(error) }, 'discarding unusable agent state');
    await rm(directory.agentFile, { force: true });
    return startAgent();
  });
  await stopAllTasks(agent, context);
}

/** Resigns from Raft with the stored certificate, if the key file can be read without an unlock key. */
async function resignFromStoredState(context: MemberContext, directory: SwarmDirectory): Promise<void> {
  const member = await readStoredMember(directory);
  const others = (member?.managers ?? []).filter(({ nodeId }) => nodeId !== member?.nodeId);
  if (member?.role !== 'manager' || others.length === 0) return;
  let identity: StoredIdentity | undefined;
  try {
    identity = (await readKeyFile(directory.keyFile))?.identity;
  } catch (error) {
    context.log.warn(
      { error: messageOf(error) },
      'failed to leave the Raft cluster; this node still counts toward quorum',
    );
  }
  if (identity === undefined) return;
  const { certificate, rootCertificates = [] } = identity;
  const peers = openPeers(context, {
    nodeId: member.nodeId,
    identity: () => identity,
    roots: () => rootCertificates,
    authorize: rootAuthorizer(parseNodeCertificate(certificate)?.clusterId, context.wall),
    addressOf: (id) => others.find(({ nodeId }) => nodeId === id)?.address,
  });
  try {
    await resignViaPeers(
      peers,
      others.map(({ nodeId }) => nodeId),
      context,
    );
  } finally {
    peers.close('this node is leaving the swarm');
  }
}

/** Reads the member from whichever of its files is still readable. */
export async function readStoredMember(directory: SwarmDirectory): Promise<MemberFile | undefined> {
  for (const file of [directory.leavingFile, directory.memberFile]) {
    const member = await readMember(file).catch(() => undefined);
    if (member !== undefined) return member;
  }
  return undefined;
}

async function readStoredNodeId(directory: SwarmDirectory): Promise<NodeId | undefined> {
  for (const file of [directory.leavingFile, directory.memberFile]) {
    const nodeId = await readNodeId(file).catch(() => undefined);
    if (nodeId !== undefined) return nodeId;
  }
  const keys = await readKeyFile(directory.keyFile).catch(() => undefined);
  return keys?.identity?.nodeId as NodeId | undefined; // The key file always stores a node ID here.
}
