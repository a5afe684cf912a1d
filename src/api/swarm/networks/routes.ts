import { readJsonText } from '../../http/body.ts';
import { type Answer, empty, json } from '../../http/response.ts';
import { type Exchange, MAX_SPEC_BYTES } from '../../http/exchange.ts';
import type { Route } from '../../http/router.ts';
import type { ApiPorts } from '../../ports.ts';
import { createNetwork } from './create.ts';
import { findNetwork } from './find.ts';
import { inspectNetwork } from './inspect.ts';
import { listNetworks } from './list.ts';
import { askLocal, localPath } from './local.ts';
import { deleteNetwork, pruneNetworks } from './remove.ts';

/** Networks: those of the swarm, and those that this machine's own engine has beside them. */
export function networkRoutes(ports: ApiPorts): readonly Route[] {
  return [
    { method: 'GET', path: '/networks', handle: (exchange) => listNetworks(ports, exchange) },
    { method: 'POST', path: '/networks/create', handle: (exchange) => createNetwork(ports, exchange) },
    { method: 'POST', path: '/networks/prune', handle: (exchange) => pruneNetworks(ports, exchange) },
    { method: 'GET', path: '/networks/{id}', handle: (exchange) => inspectNetwork(ports, exchange) },
    { method: 'DELETE', path: '/networks/{id}', handle: (exchange) => deleteNetwork(ports, exchange) },
    { method: 'POST', path: '/networks/{id}/connect', handle: (exchange) => join(ports, exchange, 'connect') },
    { method: 'POST', path: '/networks/{id}/disconnect', handle: (exchange) => join(ports, exchange, 'disconnect') },
  ];
}

/** Connects a container to a network of its own engine, or takes it off. */
async function join(ports: ApiPorts, exchange: Exchange, how: 'connect' | 'disconnect'): Promise<Answer> {
  const text = await readJsonText(exchange, MAX_SPEC_BYTES);
  const id = exchange.param('id');
  const view = ports.swarm.manager()?.view();
  // The engine knows the cluster's networks by their names.
  const name = (view && findNetwork(view, id)?.Spec.Name) ?? id;
  const path = `${localPath(name)}/${how}`;
  const answer = await askLocal(ports, exchange, { method: 'POST', path, text });
  return answer === undefined ? empty() : json(answer);
}
