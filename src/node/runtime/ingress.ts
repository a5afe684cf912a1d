import { realpath } from 'node:fs/promises';
import type { AgentNetwork } from '../../agent/index.ts';
import type { AcmePort } from '../../api/index.ts';
import type { Clock } from '../../base/index.ts';
import {
  checkDnsProvider,
  createAccountKey,
  Failover,
  IngressProxy,
  proxyDirectory,
  stopHaproxy,
} from '../../ingress/index.ts';
import { hostAddressFor } from '../../network/index.ts';
import type { EngineContext, NodeConfig } from '../context.ts';
import type { NodeEngine } from './node-engine.ts';
import { ownerName } from './owner-name.ts';

type Directories = Pick<NodeConfig, 'runDirectory' | 'stateDirectory'>;

function directoryOf({ runDirectory, stateDirectory }: Directories): string {
  return proxyDirectory(runDirectory, ownerName(stateDirectory));
}

/** Stops the proxy that an earlier daemon has left running, if there is one, and removes its files. */
export async function stopIngressProxy(directories: Directories, clock: Clock): Promise<void> {
  const directory = directoryOf(directories);
  await new Failover({ directory, clock }).stop();
  await stopHaproxy(directory, clock);
}

/** Steers clients away from an ingress node whose host shuts down, which takes some seconds. The daemon must have exited. */
export async function prepareIngressForShutdown(directories: Directories, clock: Clock): Promise<void> {
  const stateDirectory = await realpath(directories.stateDirectory);
  await new Failover({ directory: directoryOf({ ...directories, stateDirectory }), clock }).prepareForShutdown();
}

/** Returns what the API needs to change the ACME account. */
export function acmePort({ runDirectory }: Directories): AcmePort {
  return { createAccountKey, checkDnsProvider: (provider, signal) => checkDnsProvider(provider, runDirectory, signal) };
}

/** Creates the node's HTTP proxy. It does nothing until the node's records make it an ingress node. */
export function createIngressProxy(
  { configuration, clock, log, node }: EngineContext & { readonly node: Pick<NodeEngine, 'taskLogs'> },
  { status }: AgentNetwork,
  onReport: () => void,
): IngressProxy {
  return new IngressProxy({
    directory: directoryOf(configuration),
    publishAddresses: configuration.publishAddresses,
    takeoverCommand: configuration.ingressTakeoverCommand,
    // The ingress sandbox translates this address, and no other, to the node's address on the ingress network.
    sourceAddress: hostAddressFor(true),
    supportsOverlay: status.supportsOverlay,
    unreachableNodes: () => status.unreachablePeers()?.Nodes ?? [],
    accessLogs: node.taskLogs?.access,
    clock,
    log,
    onReport,
  });
}

/**
 * Makes the proxy a part of the node's data plane. The node then acknowledges the removal of an endpoint only when both
 * the kernel and the proxy have stopped using it.
 */
export function withIngressProxy(network: AgentNetwork, proxy: IngressProxy): AgentNetwork {
  const { dataPlane } = network;
  if (dataPlane === undefined) return network;
  return {
    ...network,
    dataPlane: {
      update: (records, nodeId, tasks) => {
        dataPlane.update(records, nodeId, tasks);
        proxy.update(records, nodeId);
      },
      applied: async () => void (await Promise.all([dataPlane.applied(), proxy.applied()])),
      leave: async () => void (await Promise.all([dataPlane.leave(), proxy.leave()])),
      close: () => {
        dataPlane.close();
        proxy.close();
      },
    },
  };
}
