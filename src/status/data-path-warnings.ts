import { formatList } from '../base/index.ts';
import {
  advise,
  dataPathAddressOf,
  ENCRYPTION_LABEL,
  ENCRYPTION_UNAVAILABLE_LABEL,
  type Explanation,
  INGRESS,
  isClusterEncrypted,
  isClusterWide,
  isEncrypted,
  isPublicAddress,
  labelValue,
  type Network,
  type Node,
} from '../model/index.ts';
import type { View } from '../store/index.ts';

const ADVICE = 'make them leave the swarm, and join them again with a suitable --data-path-addr';

/** Warns about the ready nodes that are left out of overlay networks, and about those whose traffic others may read. */
export function dataPathWarnings(view: View): readonly Explanation[] {
  const ready = [...view.list('node')].filter(({ Status }) => Status.State === 'ready' && Status.Addr !== undefined);
  const { unusable = [], IPv4 = [], IPv6 = [] } = Object.groupBy(ready, addressKind);
  const warnings: string[] = [];
  if (unusable.length > 0)
    warnings.push(`overlay networks exclude nodes without a usable address (${namesOf(unusable)}): ${ADVICE}`);
  if (IPv4.length > 0 && IPv6.length > 0 && !isClusterEncrypted(view.cluster()?.Spec)) {
    const [family, minority] = IPv4.length < IPv6.length ? ['IPv4', IPv4] : ['IPv6', IPv6];
    warnings.push(
      `nodes with an ${family} address (${namesOf(minority)}) cannot reach the others over unencrypted overlay networks: ${ADVICE}`,
    );
  }
  return [...warnings, ...encryptionWarnings(view, ready)];
}

function encryptionWarnings(view: View, ready: readonly Node[]): readonly Explanation[] {
  if (isClusterEncrypted(view.cluster()?.Spec)) {
    const excluded = ready.filter(({ Description }) => Description?.Internal?.TunnelKeys === undefined);
    if (excluded.length === 0) return [];
    return [
      advise`the cluster is encrypted, so its networks exclude nodes without WireGuard (${namesOf(excluded)}): run "${{ Kind: 'check-host' }}" there`,
    ];
  }
  if (ready.length < 2) return [];
  const spec = view.cluster()?.Spec ?? {};
  const isUnintended = labelValue(spec, ENCRYPTION_UNAVAILABLE_LABEL) && spec.Labels?.[ENCRYPTION_LABEL] === undefined;
  const exposed = ready.filter((node) => isPublicAddress(dataPathAddressOf(node) ?? ''));
  if (!isUnintended && exposed.length === 0) return [];
  if (![...view.list('network')].some((network) => carriesPlainTraffic(view, network))) return [];
  if (exposed.length > 0)
    return [
      advise`nodes with public addresses (${namesOf(exposed)}) exchange unencrypted traffic: run "${{ Kind: 'enable-encryption' }}"`,
    ];
  return [
    advise`the nodes exchange unencrypted traffic, because WireGuard did not work when the cluster was created: run "${{ Kind: 'enable-encryption' }}", or to accept that, "${{ Kind: 'decline-encryption' }}"`,
  ];
}

function carriesPlainTraffic(view: View, { Spec }: Network): boolean {
  if (!isClusterWide(Spec) || isEncrypted(Spec, view.cluster()?.Spec)) return false;
  if (!Spec.Ingress) return true;
  // Every cluster has an ingress network, whether or not a service uses it.
  const [user] = view.find('template', 'network', INGRESS);
  return user !== undefined;
}

function addressKind(node: Node): 'unusable' | 'IPv4' | 'IPv6' {
  const address = dataPathAddressOf(node);
  if (address === undefined) return 'unusable';
  return address.includes(':') ? 'IPv6' : 'IPv4';
}

function namesOf(nodes: readonly Node[]): string {
  return formatList(nodes.map(({ ID, Description }) => Description?.Hostname ?? ID).sort());
}
