import { acceptNetworkSpec, modelError, type NetworkSpec } from '../../model/index.ts';
import { apiError } from '../errors.ts';

/** A network of settings alone, from which those take them that each node has for itself. */
export interface ConfigNetwork {
  readonly Created: string;
  readonly Spec: NetworkSpec;
}

export interface ConfigNetworkStore {
  readonly all: readonly ConfigNetwork[];
  /** Makes them what `update` gives, durably, one change after the other; rejects with what that throws. */
  change(update: (networks: readonly ConfigNetwork[]) => readonly ConfigNetwork[]): Promise<void>;
}

/** Refuses, in Docker's words, what is no setting of a driver. */
export async function addConfigNetwork(store: ConfigNetworkStore, sent: NetworkSpec, Created: string): Promise<void> {
  const { Attachable, ConfigFrom, Ingress, Internal, Name, Scope = '' } = sent;
  if (Ingress === true || Internal === true || Attachable === true || Scope !== '')
    throw modelError('network-config-operator');
  if (ConfigFrom?.Network !== undefined) throw modelError('network-config-chain');
  const Spec = acceptNetworkSpec({ ...sent, Driver: 'null' });
  await store.change((all) => {
    if (all.some((one) => one.Spec.Name === Name)) throw apiError('network-name-taken', { name: Name ?? '' });
    return [...all, { Created, Spec }];
  });
}
