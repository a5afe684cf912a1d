import type { NetworkLookup } from '../../../../control/index.ts';
import {
  type PullCredentials,
  predefinedNetworks,
  type ServiceSpec,
  serviceSpecSchema,
} from '../../../../model/index.ts';
import { visibleView } from '../../../access/visibility.ts';
import { apiError } from '../../../errors.ts';
import { MAX_SPEC_BYTES, readDocument } from '../../../http/body.ts';
import type { Exchange } from '../../../http/exchange.ts';
import { findNetwork } from '../networks/find.ts';

export function readServiceSpec(exchange: Exchange): Promise<ServiceSpec> {
  return readDocument(exchange, serviceSpecSchema, MAX_SPEC_BYTES);
}

/** Returns the registry credentials from the request. They are stored unparsed, because only the agent decodes them. */
export function registryCredentials(exchange: Exchange): PullCredentials | undefined {
  const header = exchange.header('x-registry-auth');
  return header === undefined || header === '' ? undefined : { RegistryAuth: header };
}

/** Returns a lookup of the networks that the caller may see. A client may also name a network by an ID prefix. */
export function networkLookup(exchange: Exchange): NetworkLookup {
  return (view, target) => {
    const visible = visibleView(view, exchange.identity?.permissions);
    if (target !== '') return findNetwork(visible, target);
    // An empty string is a prefix of every ID.
    const matches = visible.count('network') + predefinedNetworks.length;
    throw apiError('object-ambiguous', { object: 'network', id: target, matches });
  };
}
