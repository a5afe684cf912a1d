import { compareText } from '../../base/index.ts';
import {
  acceptNetworkSpec,
  COMMAND,
  checkEffective,
  isPredefinedNetwork,
  type NetworkSpec,
  type TaskSpec,
} from '../../model/index.ts';
import { quote } from '../diagnostics.ts';
import type { ComposeBuild, ComposeNetwork, ComposeService } from '../load/schema.ts';
import { compact, cut, own, unlessEmpty } from '../records.ts';
import { withoutBridgeOptions } from './bridge-options.ts';
import type { Place, Translation } from './context.ts';
import { describeAddressUses } from './fixed-addresses.ts';
import { dnsName } from './names.ts';
import type { StackBuild, StackNetwork } from './stack.ts';

type Attachment = NonNullable<TaskSpec['Networks']>[number];
type Ipam = NonNullable<NetworkSpec['IPAM']>;

/** The aliases that `links` give to a service, by the key of that service and then by the key of a network. */
export type LinkAliases = ReadonlyMap<string, ReadonlyMap<string, readonly string[]>>;

const fixedAddress = 'the cluster assigns the addresses of tasks; remove the key, and connect to the service by name';
const unsupportedAttachmentKeys = {
  ipv4_address: fixedAddress,
  ipv6_address: fixedAddress,
  link_local_ips: fixedAddress,
  mac_address: fixedAddress,
  interface_name: 'the cluster names the interfaces of tasks; remove the key',
};

export function translateNetworks({ model, root }: Translation): StackNetwork[] {
  const networks = new Map<string, StackNetwork>();
  for (const [key, definition] of Object.entries(model.networks ?? {})) {
    const place = root.key('networks', key);
    const network = translateNetwork(definition, place);
    const earlier = networks.get(network.name);
    if (earlier !== undefined && (earlier.kind === 'managed' || network.kind === 'managed'))
      place.reject('invalid', `two networks have the name ${quote(network.name)}; rename one of them`);
    if (!isPredefinedNetwork(network.name)) networks.set(network.name, network);
    else if (network.kind === 'managed') place.reject('invalid', 'this network is predefined; add "external: true"');
  }
  return [...networks.values()].sort((a, b) => compareText(a.name, b.name));
}

function translateNetwork(network: ComposeNetwork, place: Place): StackNetwork {
  const { driver = 'overlay', ipam } = network;
  const name = dnsName(network.name);
  if (name !== network.name) place.note(`The network is named ${name} on the cluster.`);
  if (network.external) {
    for (const key of Object.keys(network).filter((key) => !/^(name$|external$|x-)/.test(key)))
      place.key(key).note('This key has no effect, because the network is external.');
    return { kind: 'external', name };
  }
  if (driver === 'bridge') place.key('driver').note('The network is an overlay network, so that it spans the nodes.');
  if (driver === 'macvlan' || driver === 'ipvlan') {
    const advice = `create it with "${COMMAND.dockerNetworkCreate} --scope swarm --config-from", and mark it as external`;
    place.key('driver').reject('unsupported', `this network needs its own addresses on each node; ${advice}`);
  }
  const { driver_opts = {} } = network;
  const isOverlay = driver === 'bridge' || driver === 'overlay';
  const options = isOverlay ? withoutBridgeOptions(driver_opts, place.key('driver_opts')) : driver_opts;
  const pools = ipam?.config?.map((pool) =>
    compact<NonNullable<Ipam['Config']>[number]>({
      Subnet: pool.subnet,
      IPRange: pool.ip_range,
      Gateway: pool.gateway,
      AuxiliaryAddresses: pool.aux_addresses,
    }),
  );
  // Validation compares each pool with every other one.
  place.spend('values', (pools?.length ?? 0) ** 2);
  const spec = compact<NetworkSpec>({
    Name: name,
    Driver: driver === 'bridge' ? 'overlay' : driver,
    Labels: place.translation.labels(network.labels),
    Options: unlessEmpty(options),
    Internal: network.internal,
    Attachable: network.attachable,
    EnableIPv4: network.enable_ipv4,
    EnableIPv6: network.enable_ipv6,
    IPAM: ipam && compact<Ipam>({ Driver: ipam.driver, Options: ipam.options, Config: pools }),
  });
  // Only the cluster knows which driver plugins its nodes have.
  place.check(() => checkEffective(acceptNetworkSpec(spec, undefined, () => true)));
  return { kind: 'managed', name, spec };
}

/** Finds the network of the stack that a build names by its key or by its full name. `default` is Docker's bridge, as under Compose. */
export function stackNetworkOf(
  { network: written }: ComposeBuild,
  place: Place,
): Pick<StackBuild, 'network' | 'isInStackNetwork'> {
  if (written === undefined || written === 'default' || isPredefinedNetwork(written)) return {};
  const { networks = {} } = place.translation.model;
  const network = Object.values(networks).find(({ name }) => name === written) ?? own(networks, written);
  if (network === undefined || network.external) return {};
  return { network: dnsName(network.name), isInStackNetwork: true };
}

/** A link's alias becomes an alias of the linked service, on the networks that the two services share. */
export function collectLinkAliases({ model, root }: Translation): LinkAliases {
  const aliases = new Map<string, Map<string, string[]>>();
  for (const [key, service] of Object.entries(model.services)) {
    const networks = Object.keys(service.networks ?? {});
    for (const [index, link] of (service.links ?? []).entries()) {
      const place = root.key('services', key, 'links', index);
      place.spend('values', networks.length);
      const [target, alias = target] = cut(link, ':');
      const shared = networks.filter((network) => own(own(model.services, target)?.networks, network) !== undefined);
      if (shared.length === 0) place.warn(`The link has no effect, because ${target} is on none of these networks.`);
      else place.note(`All services on the same network can reach ${target} as ${alias}.`);
      const byNetwork = aliases.get(target) ?? new Map<string, string[]>();
      aliases.set(target, byNetwork);
      for (const network of shared) {
        const names = byNetwork.get(network) ?? [];
        names.push(alias);
        byNetwork.set(network, names);
      }
    }
  }
  return aliases;
}

/** Translates the keys `networks`, `network_mode` and `container_name`. */
export function translateAttachments(key: string, service: ComposeService, links: LinkAliases, place: Place) {
  const { container_name, network_mode } = service;
  if (container_name !== undefined) {
    const effect = network_mode === undefined ? 'is a network alias of the service' : 'has no effect';
    place.key('container_name').note(`The cluster names the containers, so this name ${effect}.`);
  }
  if (network_mode !== undefined) return translateNetworkMode(network_mode, place.key('network_mode'));
  const attachments = Object.entries(service.networks ?? {}).map(([network, settings]) => {
    const at = place.key('networks', network);
    for (const [name, message] of Object.entries(unsupportedAttachmentKeys))
      if (settings !== null && name in settings) {
        const uses = name === 'ipv4_address' ? describeAddressUses(settings.ipv4_address ?? '', at) : '';
        at.key(name).reject('unsupported', message + uses);
      }
    for (const name of ['priority', 'gw_priority'] as const)
      if (settings?.[name] !== undefined) at.key(name).warn('This key has no effect on the networks of a service.');
    const Target = dnsName(own(place.translation.model.networks, network)?.name ?? network);
    const ownAliases = [...(settings?.aliases ?? []), ...(isPredefinedNetwork(Target) ? [] : [key])];
    const implied = isPredefinedNetwork(Target)
      ? []
      : [container_name ?? [], links.get(key)?.get(network) ?? []].flat();
    const Aliases = [...ownAliases, ...new Set(implied).difference(new Set(ownAliases))];
    return compact<Attachment>({ Target, Aliases: unlessEmpty(Aliases), DriverOpts: settings?.driver_opts });
  });
  return attachments.sort((a, b) => compareText(a.Target ?? '', b.Target ?? ''));
}

function translateNetworkMode(mode: string, place: Place): Attachment[] {
  const Target = mode === 'default' ? 'bridge' : mode;
  if (isPredefinedNetwork(Target)) {
    place.note(`Each task uses the ${Target} network of its node, so it cannot reach other services by name.`);
    return [{ Target }];
  }
  if (mode === 'none')
    place.reject(
      'unsupported',
      'a task always has a network; write instead: networks: [isolated], and define that network as isolated: {internal: true}',
    );
  else if (/^(service|container):/.test(mode)) {
    const advice =
      'remove the key and connect to the other service by its name, or run both programs in one container if one is a VPN';
    place.reject('unsupported', `tasks cannot share a network namespace, because they move on their own; ${advice}`);
  } else place.reject('unsupported', `list ${quote(mode)} under "networks", and define it as an external network`);
  return [];
}
