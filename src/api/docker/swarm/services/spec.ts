import { type NetworkLookup, visibleView } from '../../../../control/index.ts';
import { predefinedNetworks } from '../../../../model/index.ts';
import { apiError } from '../../../errors.ts';
import type { Exchange } from '../../../http/exchange.ts';
import { findNetwork } from '../../../lookup/networks.ts';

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
