import { hash } from 'node:crypto';
import { assert } from '../../../base/index.ts';
import { acmeAccountUpdate, certificateRenewal, visibleView } from '../../../control/index.ts';
import {
  certificateContext,
  certificateStatus,
  type IngressEnvironment,
  ingressStatus,
} from '../../../status/index.ts';
import { storeError } from '../../../store/index.ts';
import { json } from '../../http/response.ts';
import { commit, consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';

export function ingressHandlers({ swarm, acme }: ApiPorts) {
  return {
    'GET /ingress': async ({ signal, identity }) => {
      const view = await consistentView(swarm, signal);
      return json(ingressStatus(view, visibleView(view, identity?.permissions), ingressEnvironment()));
    },
    'POST /ingress/acme': async ({ signal, identity }, settings) => {
      assert(acme !== undefined, 'the daemon provides the ACME port');
      if (settings.DNSProvider) await acme.checkDnsProvider(settings.DNSProvider, signal);
      const key = await acme.createAccountKey();
      await commit(swarm, signal, 'acmeAccount', (view, now) => acmeAccountUpdate(view, key, settings, now));
      const view = await consistentView(swarm, signal);
      return json(ingressStatus(view, visibleView(view, identity?.permissions), ingressEnvironment()));
    },
    'POST /ingress/certificates/{id}/renew': async (exchange) => {
      const host = exchange.param('id');
      await commit(swarm, exchange.signal, 'certificate', (view, now) => certificateRenewal(view, host, now));
      const view = await consistentView(swarm, exchange.signal);
      const status = certificateStatus(view, host, certificateContext(view, Date.now()));
      if (status === undefined) throw storeError('concurrent-update', { object: 'the route' });
      return json(status);
    },
  } satisfies Handlers;
}

export function ingressEnvironment(): IngressEnvironment {
  return { now: Date.now(), sha256: (text) => hash('sha256', text) };
}
