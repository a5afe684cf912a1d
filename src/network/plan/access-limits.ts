/** Keeps containers from a cloud's metadata service or from the whole outside, and IPv6 clients from the ports that would hide their addresses. */
import { METADATA_ADDRESSES, NO_SERVICE, type TaskId, type TaskInNetwork } from '../../model/index.ts';
import type { DefaultBridgeTask, DesiredNetworks } from './desired-state.ts';
import { isIpv4, LINK_PREFIX, stripPrefixLength } from './names.ts';
import type { NftSet } from './rules.ts';

/** What the managers have decided about the network of a task. */
export interface TaskLimits {
  readonly BlocksMetadata?: boolean;
  readonly BlocksIpv6Clients?: boolean;
  readonly BlocksOutbound?: boolean;
}

/** Some clouds serve DNS and NTP at the same address, so only this port is blocked. */
const METADATA_PORT = 80;

/**
 * Returns the addresses of the local containers that may reach the metadata service.
 *
 * The rules list these instead of the blocked ones. An unknown address is therefore blocked, and the start of an ordinary task does not
 * change the host's rules.
 *
 * @param assigned The tasks that the managers have assigned to this node.
 */
export function findMetadataClients(
  endpoints: readonly TaskInNetwork[],
  defaultBridgeTasks: readonly DefaultBridgeTask[],
  assigned: ReadonlyMap<TaskId, TaskLimits> | undefined,
): string[] {
  const isAllowedTask = (id: TaskId) => assigned?.has(id) === true && !assigned.get(id)?.BlocksMetadata;
  // Whoever can start a standalone container can also give it the host's network.
  const allowed = endpoints.filter(({ ID, ServiceID, IsBuildStep }) =>
    ServiceID === NO_SERVICE ? !IsBuildStep : isAllowedTask(ID),
  );
  return [
    ...allowed.flatMap(({ Addresses }) => Addresses.map(stripPrefixLength)),
    ...defaultBridgeTasks.filter(({ id }) => isAllowedTask(id)).map(({ address }) => address),
  ];
}

/** Returns the addresses of the local tasks that must not connect to anything outside the cluster's networks. */
export function findSealedClients(
  endpoints: readonly TaskInNetwork[],
  defaultBridgeTasks: readonly DefaultBridgeTask[],
  assigned: ReadonlyMap<TaskId, TaskLimits> | undefined,
): string[] {
  const isSealed = (id: TaskId) => assigned?.get(id)?.BlocksOutbound === true;
  return [
    ...endpoints.filter(({ ID }) => isSealed(ID)).flatMap(({ Addresses }) => Addresses.map(stripPrefixLength)),
    ...defaultBridgeTasks.filter(({ id }) => isSealed(id)).map(({ address }) => address),
  ];
}

export function outboundSets({
  metadataAddresses = [],
  metadataClients = [],
  sealedClients = [],
}: DesiredNetworks): Array<[string, NftSet]> {
  const byFamily = (name: string, addresses: readonly string[]): Array<[string, NftSet]> => {
    const distinct = [...new Set(addresses)];
    return [
      [`${name}4`, { kind: 'set', type: 'ipv4_addr', elements: distinct.filter(isIpv4) }],
      [`${name}6`, { kind: 'set', type: 'ipv6_addr', elements: distinct.filter((address) => !isIpv4(address)) }],
    ];
  };
  return [
    ...byFamily('metadata', [...METADATA_ADDRESSES, ...metadataAddresses]),
    ...byFamily('metadata_clients', metadataClients),
    ...byFamily('sealed', sealedClients),
  ];
}

/** These see only new connections. A rejection makes the SDK of a cloud try its next source of credentials at once, instead of after a timeout. */
export const outboundRules: readonly string[] = [
  `iifname "${LINK_PREFIX}*" ip saddr @sealed4 reject`,
  `iifname "${LINK_PREFIX}*" ip6 saddr @sealed6 reject`,
  `iifname "${LINK_PREFIX}*" tcp dport ${METADATA_PORT} ip daddr @metadata4 ip saddr != @metadata_clients4 reject with tcp reset`,
  `iifname "${LINK_PREFIX}*" tcp dport ${METADATA_PORT} ip6 daddr @metadata6 ip6 saddr != @metadata_clients6 reject with tcp reset`,
];

/** A client that has both kinds of addresses falls back to IPv4 as soon as it is rejected. */
export const ipv6ClientRule = 'meta nfproto ipv6 iifname != "lo" meta l4proto . th dport @ipv4_only reject';
