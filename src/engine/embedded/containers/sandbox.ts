// Connects standalone containers to their networks. A task's container gets its network namespace from the agent instead.
import { grantsNetAdmin } from '../../../model/index.ts';
import type { EndpointSettings } from '../../interface/container.ts';
import type { ContainerNetworking, EndpointRequest, SandboxRequest } from '../../interface/networking.ts';
import type { EngineContext } from '../context.ts';
import { embeddedError } from '../errors.ts';
import {
  isExclusiveNetwork,
  networkOwnerOf,
  requestedEndpoints,
  requestedPorts,
  toEndpointRequest,
} from '../spec/endpoints.ts';
import { rejectField } from '../spec/unsupported.ts';
import { hostsFileSteps } from './bundle-files.ts';
import type { Container } from './container.ts';
import { effectiveNetworkMode } from './networks.ts';
import { type ContainerRecord, isTaskContainer } from './record.ts';

/** Validates the network settings of a new container, and returns the fields that they add to its record. */
export async function networkFields(
  { containers, networking }: EngineContext,
  record: ContainerRecord,
): Promise<Partial<ContainerRecord>> {
  const { create, image, buildOf } = record;
  if (isTaskContainer(record)) return {};
  const requested = requestedEndpoints(create, networking?.defaultNetwork ?? 'none');
  const owner = networkOwnerOf(create);
  if (owner !== undefined) return { sharedNetwork: { owner: containers.require(owner).record.id } };
  if (requested === undefined) return {};
  if (networking === undefined) rejectField('HostConfig.NetworkMode', create.HostConfig?.NetworkMode);
  requestedPorts(create, image.config.ExposedPorts);
  const resolved = await Promise.all(
    requested.map((endpoint) => networking.resolve({ ...endpoint, ...(buildOf && { buildOf }) })),
  );
  // A client may name one network both by name and by ID.
  return { endpoints: [...new Map(resolved.map((endpoint) => [endpoint.network, endpoint])).values()] };
}

function sandboxRequest({
  id,
  name,
  hostname,
  endpoints = [],
  create,
  image,
  isBuildStep,
}: ContainerRecord): SandboxRequest {
  const { Dns = [], DnsOptions = [] } = create.HostConfig ?? {};
  return {
    id,
    name,
    hostname,
    endpoints,
    ports: requestedPorts(create, image.config.ExposedPorts),
    hasNetAdmin: grantsNetAdmin(create.HostConfig ?? {}),
    dns: { Dns, DnsOptions },
    ...(isBuildStep && { isBuildStep }),
  };
}

/** Reports the sandboxes of the containers that survived the previous daemon. */
export async function restoreSandboxes({ containers, networking }: EngineContext): Promise<void> {
  await networking?.restore(
    containers
      .all()
      .flatMap(({ isRunning, record }) =>
        isRunning && record.sandbox ? { request: sandboxRequest(record), sandbox: record.sandbox } : [],
      ),
  );
}

/**
 * Provides the network namespace for a container's next run. The result's `linked` resolves when its interfaces work. The
 * caller must hold the container's lock, and must release the sandbox if the start fails.
 *
 * @param linked The result for a container that has no sandbox of its own.
 */
export async function prepareSandbox(
  context: EngineContext,
  container: Container,
  linked: Promise<void>,
): Promise<{ readonly linked: Promise<void> }> {
  const { record } = container;
  if (container.isRunning || container.isBeingRemoved) return { linked };
  if (record.sharedNetwork !== undefined)
    container.stageNetwork({ sharedNetwork: sharedNetwork(context, record.sharedNetwork.owner) });
  if (record.endpoints === undefined || context.networking === undefined) return { linked };
  const created = await context.networking.create(sandboxRequest(record), record.sandbox);
  container.stageNetwork({ sandbox: created.sandbox });
  return created;
}

function sharedNetwork(context: EngineContext, ownerId: string): NonNullable<ContainerRecord['sharedNetwork']> {
  const { id, name, state, create, sharedNetwork: inherited } = context.containers.require(ownerId).record;
  if (state.kind !== 'running') throw embeddedError('container-network-owner-stopped', { name });
  const isHost = create.HostConfig?.NetworkMode === 'host' || inherited?.isHost === true;
  return { owner: id, pid: state.pid, isHost, filesOf: inherited?.filesOf ?? id };
}

/** Makes a renamed container resolvable by its new name. The caller must hold the container's lock. */
export async function updateDnsNames({ networking }: EngineContext, { isRunning, record }: Container): Promise<void> {
  if (isRunning && record.sandbox !== undefined) await networking?.update(sandboxRequest(record));
}

/** Connects a container to a network, now if it is running and at each later start. */
export function connectNetwork(
  context: EngineContext,
  container: Container,
  network: string,
  settings: EndpointSettings,
): Promise<void> {
  return changeEndpoints(context, container, async (endpoints, networking) => {
    if (isExclusiveNetwork(network)) throw embeddedError('container-network-exclusive', { mode: network });
    const added = await networking.resolve(toEndpointRequest(network, settings));
    const others = endpoints.filter((endpoint) => endpoint.network !== added.network);
    const { name, sandbox } = container.record;
    const existing = sandbox?.endpoints.find((endpoint) => endpoint.network === added.network);
    // Docker has different errors for bridges and overlay networks.
    if (container.isRunning && existing !== undefined)
      throw existing.attachment === undefined
        ? embeddedError('container-already-connected', { name, network: added.network })
        : embeddedError('container-overlay-attached', { name, network: added.network });
    return [...others, added];
  });
}

/** Disconnects a container from the network with this name, ID or ID prefix. The network does not have to exist. */
export function disconnectNetwork(context: EngineContext, container: Container, network: string): Promise<void> {
  return changeEndpoints(context, container, async (endpoints) => {
    const removed =
      endpoints.find((endpoint) => endpoint.network === network) ?? endpoints.find(({ id }) => id?.startsWith(network));
    if (removed === undefined)
      throw embeddedError('container-not-connected', {
        id: container.record.id,
        network,
        isRunning: container.isRunning,
      });
    return endpoints.filter((endpoint) => endpoint !== removed);
  });
}

function changeEndpoints(
  context: EngineContext,
  container: Container,
  change: (
    endpoints: readonly EndpointRequest[],
    networking: ContainerNetworking,
  ) => Promise<readonly EndpointRequest[]>,
): Promise<void> {
  const { networking } = context;
  return container.lock.run(async () => {
    const { record } = container;
    if (container.isRemoved) throw embeddedError('container-unknown', { name: record.id });
    if (isTaskContainer(record)) throw embeddedError('container-network-of-task', { name: record.name });
    if (record.endpoints === undefined || networking === undefined)
      throw embeddedError('container-network-exclusive', { mode: effectiveNetworkMode(record) });
    const endpoints = await change(record.endpoints, networking);
    if (!container.isRunning) return await container.amend({ endpoints });
    try {
      await container.amend({
        endpoints,
        sandbox: await networking.update(sandboxRequest({ ...record, endpoints })),
      });
    } catch (error) {
      await networking.update(sandboxRequest(record)).then(
        (sandbox) => container.stageNetwork({ sandbox }),
        (cause: unknown) => context.log.error({ container: record.id, cause }, 'failed to roll back network change'),
      );
      throw error;
    }
    await context.files.perform(await hostsFileSteps(context, container.record));
  });
}
