/** Finds what assumes one machine in the specs of a stack. `colocation.ts` decides what to do about it. */

import { formatList } from '../../../../../base/index.ts';
import {
  hasViewerSocket,
  imageReferenceOf,
  isJob,
  isLoopbackAddress,
  mountsApiSocket,
  publishAddressesOf,
  runsOnAnyNode,
  type ServiceSpec,
  serviceModeKind,
  usesHostNetwork,
} from '../../../../../model/index.ts';
import { nameOfSpec } from '../../revisions/lookup.ts';
import { dnsNamesOf, settingsOf } from '../../revisions/service-names.ts';
import { findLocalCalls, gatewayNamesOf } from './node-local-calls.ts';

/** Services that work only if they are on one node. */
export interface Need {
  /**
   * Why they need one node. With `socket`, the first service must see the others' containers through the API socket.
   * With `call`, the others must reach the first one through their own node. With `host`, they share something on the
   * host, so their node must not change. With `data`, their volumes must be copied at one instant.
   */
  readonly kind: 'host' | 'call' | 'socket' | 'data';
  readonly specs: readonly ServiceSpec[];
  /** The explanation that the user sees, as a clause that can follow "because". */
  readonly reason: string;
}

const PROXY_LABEL = /^(traefik\.|caddy(_\d+)?($|\.))/;
const PROXY_PROGRAM = /traefik|nginx-proxy|caddy|docker-gen|companion/;
/** Matches `--providers.swarm`, `--providers.docker.swarmMode=true` and `DOZZLE_MODE=swarm`. */
const SWARM_SETTING = /(providers[._]swarm|swarm[_-]?mode)(?!=(false|0))|mode[= ]swarm/i;
const SWARM_PROGRAM = /swarm|portainer|shepherd/;

const containerOf = (spec: ServiceSpec) => spec.TaskTemplate?.ContainerSpec ?? {};

export const isGlobal = (spec: ServiceSpec) => serviceModeKind(spec).startsWith('global');
export const listNames = (specs: readonly ServiceSpec[]) => formatList(specs.map(nameOfSpec).sort());

/** Returns the needs of a stack, with the one that matters most first. Services that have opted out are in none. */
export function findNeeds(stack: readonly ServiceSpec[]): Need[] {
  const specs = stack.filter((spec) => !runsOnAnyNode(spec));
  const backends = specs.filter(isProxyBackend);
  const watchers = specs.filter((spec) => mountsApiSocket(spec) && !usesSwarmApi(spec, stack));
  const proxies = backends.length === 0 ? [] : watchers.filter(isProxy);
  // A program with the API socket that is not a proxy may read every container. A global one needs no group, because it
  // runs on each node.
  const readers = watchers.filter((spec) => !proxies.includes(spec) && !isGlobal(spec));
  const servers = specs.filter((spec) => !isJob(spec));
  const onHost = hostNeeds(specs);
  return [
    ...onHost,
    ...callNeeds(specs, onHost),
    ...proxies.map((proxy) => socketNeed(proxy, [...backends, ...proxies])),
    ...readers.map((reader) => socketNeed(reader, servers)),
  ];
}

function socketNeed(watcher: ServiceSpec, watched: readonly ServiceSpec[]): Need {
  const reason = `${watcher.Name} sees only the containers of its own node through the API socket`;
  return { kind: 'socket', specs: [...new Set([watcher, ...watched])], reason };
}

function callNeeds(specs: readonly ServiceSpec[], onHost: readonly Need[]): Need[] {
  const isCovered = (need: Need) => onHost.some((other) => need.specs.every((spec) => other.specs.includes(spec)));
  // A global service serves the calls on every node.
  return findLocalCalls(specs)
    .filter(({ server }) => !isGlobal(server))
    .map(({ server, clients, reason }): Need => ({ kind: 'call', specs: [server, ...clients], reason }))
    .filter((need) => !isCovered(need));
}

function hostNeeds(stack: readonly ServiceSpec[]): Need[] {
  // A global service is already on whichever node the others get.
  const candidates = stack.filter((spec) => !isGlobal(spec));
  const hasHostNetwork = candidates.some(usesHostNetwork);
  const callsHost = (spec: ServiceSpec) => gatewayNamesOf(spec).length > 0;
  const specs = candidates.filter((spec) => listensOnHost(spec) || (hasHostNetwork && callsHost(spec)));
  const reason = hasHostNetwork
    ? 'each node has its own host network and loopback address'
    : 'a port on the loopback address can be reached only from its own node';
  return specs.length === 0 ? [] : [{ kind: 'host', specs, reason }];
}

/** Reports whether a service has ports that only its own node serves. */
export function listensOnHost(spec: ServiceSpec): boolean {
  return publishesOnLoopback(spec) || usesHostNetwork(spec);
}

function publishesOnLoopback(spec: ServiceSpec): boolean {
  const addressesOf = publishAddressesOf(containerOf(spec));
  return (spec.EndpointSpec?.Ports ?? []).some((port) => addressesOf(port).some(isLoopbackAddress));
}

/** Reports whether a service's containers announce themselves to Traefik, nginx-proxy or caddy-docker-proxy. */
export function isProxyBackend(spec: ServiceSpec): boolean {
  const { Labels, Env = [] } = containerOf(spec);
  return hasProxyLabels(Labels) || Env.some((entry) => /^VIRTUAL_HOST(_MULTIPORTS)?=./.test(entry));
}

function hasProxyLabels(labels: Readonly<Record<string, string>> = {}): boolean {
  const isDisabled = labels['traefik.enable']?.toLowerCase() === 'false';
  return !isDisabled && Object.keys(labels).some((label) => PROXY_LABEL.test(label));
}

/**
 * Reports whether a service looks like a reverse proxy. One that the project builds has no recognizable image, so the
 * name of its service counts too. A proxy for the API socket does not count, because it can serve any program.
 */
export function isProxy(spec: ServiceSpec): boolean {
  const description = `${imageReferenceOf(spec)} ${spec.Name}`;
  return !isSocketProxy(spec) && (PROXY_PROGRAM.test(imageReferenceOf(spec)) || /_(reverse-)?proxy$/.test(description));
}

/** Reports whether a service reads the services and tasks of the cluster, which do not depend on its node. */
export function usesSwarmApi(spec: ServiceSpec, stack: readonly ServiceSpec[]): boolean {
  if (hasViewerSocket(spec.Labels)) return true;
  if (!mountsApiSocket(spec)) return false;
  // A socket proxy passes on the requests of the services that have its address.
  const addresses = dnsNamesOf(spec).map((name) => `://${name}:`);
  const clients = stack.filter((other) => addresses.some((address) => settingsOf(other).includes(address)));
  const isInSwarmMode = (each: ServiceSpec) =>
    SWARM_SETTING.test(settingsOf(each)) || SWARM_PROGRAM.test(imageReferenceOf(each));
  if ([spec, ...clients].some(isInSwarmMode)) return true;
  // The proxy's settings can be in a file, but only its Swarm mode reads the labels of services.
  const mayServeProxy = isProxy(spec) || (isSocketProxy(spec) && stack.some(isProxy));
  return mayServeProxy && stack.some(({ Labels }) => hasProxyLabels(Labels)) && !stack.some(isProxyBackend);
}

function isSocketProxy(spec: ServiceSpec): boolean {
  return `${imageReferenceOf(spec)} ${spec.Name}`.includes('socket');
}
