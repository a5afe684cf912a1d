/** Enables the ingress together with the network that its routes need. */
import { ingressNetwork, networkCreation, unusedNetworkRemoval } from '../../../../control/index.ts';
import { proxySettings, ROUTED_INGRESS_ADDRESSES } from '../../../../model/index.ts';
import { ingressNetworkStatus } from '../../../../status/index.ts';
import { commit, consistentView } from '../../../manager/manager-access.ts';
import type { ApiPorts } from '../../../ports.ts';
import { applySwarmUpdate, requireCluster } from './update.ts';

const INGRESS_NETWORK = { Name: 'ingress', Driver: 'overlay', Ingress: true };
const NO_CHANGE = { preconditions: [], changes: [] };

/** Enables the ingress with the settings that the cluster has. The caller must be an administrator. */
export async function enableIngress(ports: ApiPorts, signal: AbortSignal): Promise<void> {
  const before = requireCluster(await consistentView(ports.swarm, signal));
  const wasEnabled = proxySettings(before.Spec) !== undefined;
  const Spec = { ...before.Spec, Labels: { ...before.Spec.Labels, 'ruche.ingress.enabled': 'true' } };
  if (!wasEnabled) await applySwarmUpdate(ports.swarm, { before, Spec, caConfig: undefined }, signal);
  await prepareIngressNetwork(ports, wasEnabled, signal);
}

/**
 * Every routed task needs an address on the ingress network, which is small at first, as in Swarm. While the ingress is
 * enabled, the allocator gives a new ingress network a larger subnet. The default network is therefore created again.
 */
export async function prepareIngressNetwork({ swarm, random }: ApiPorts, wasEnabled: boolean, signal: AbortSignal) {
  await commit(swarm, signal, 'the network', (view, now) => {
    const network = ingressNetwork(view);
    if (wasEnabled || network === undefined) return NO_CHANGE;
    const { Replaceable, Addresses } = ingressNetworkStatus(view, network);
    const isSmall = Addresses < ROUTED_INGRESS_ADDRESSES / 2;
    return Replaceable && isSmall ? unusedNetworkRemoval(view, network, now) : NO_CHANGE;
  });
  await commit(swarm, signal, 'the network', (view, now) =>
    ingressNetwork(view) ? NO_CHANGE : networkCreation(view, INGRESS_NETWORK, { now, random }).transaction,
  );
}
