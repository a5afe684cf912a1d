import { hash } from 'node:crypto';
import { certificateStatusSchema, ingressStatusSchema } from '../../../contract/index.ts';
import { certificateRenewal, visibleView } from '../../../control/index.ts';
import {
  certificateContext,
  certificateStatus,
  type IngressEnvironment,
  ingressStatus,
} from '../../../status/index.ts';
import { json } from '../../http/response.ts';
import { route } from '../../http/route.ts';
import { commit, consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts } from '../../ports.ts';
import type { Operation } from '../openapi.ts';

export function ingressOperation({ swarm }: ApiPorts): Operation {
  return {
    id: 'getIngress',
    summary: 'Get the settings, nodes and routes of the HTTP ingress',
    response: ingressStatusSchema,
    route: route('GET /ruche/v1/ingress', 'cluster', 'read', async ({ signal, identity }) => {
      const view = await consistentView(swarm, signal);
      return json(ingressStatus(view, visibleView(view, identity?.permissions), ingressEnvironment()));
    }),
  };
}

export function certificateRenewalOperation({ swarm }: ApiPorts): Operation {
  return {
    id: 'renewIngressCertificate',
    summary: 'Start to get a new certificate for a host name, without waiting for its renewal time or a backoff',
    response: certificateStatusSchema,
    route: route('POST /ruche/v1/ingress/certificates/{id}/renew', 'cluster', 'update', async (exchange) => {
      const host = exchange.param('id');
      await commit(swarm, exchange.signal, 'certificate', (view, now) => certificateRenewal(view, host, now));
      const view = await consistentView(swarm, exchange.signal);
      return json(certificateStatus(view, host, certificateContext(view, Date.now())));
    }),
  };
}

export function ingressEnvironment(): IngressEnvironment {
  return { now: Date.now(), sha256: (text) => hash('sha256', text) };
}
