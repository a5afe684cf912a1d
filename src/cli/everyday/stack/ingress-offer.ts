// The plan of a cluster's first route also enables the ingress. The manager does that with the deployment, if the user agrees.
import { type DaemonAddress, fetchApi } from '../../../client/index.ts';
import { type Plan, v1 } from '../../../contract/index.ts';
import type { PortConfig, Service, ServiceSpec } from '../../../model/index.ts';
import { describeCertificateSource } from '../../shared/ingress-status.ts';
import { lacksAdminRole } from '../../shared/privilege.ts';

/** The code of the manager's warning that no proxy serves a route, and that of the warning that replaces it. */
const DISABLED = 'ingress-disabled';
const OFFERED = 'ingress-enabled';

/** Reports whether `offerIngress` has added the ingress to a plan. */
export function enablesIngress({ WarningDetails = [] }: Plan): boolean {
  return WarningDetails.some(({ Code }) => Code === OFFERED);
}

/**
 * Adds the ingress to a plan that has routes, if the cluster has never had one. The plan is unchanged if the user may not enable it,
 * or if a service publishes one of its ports.
 *
 * @param specs The services that the plan deploys.
 */
export async function offerIngress(daemon: DaemonAddress, plan: Plan, specs: readonly ServiceSpec[]): Promise<Plan> {
  const { Warnings, WarningDetails = [] } = plan;
  const unserved = WarningDetails.filter(({ Code }) => Code === DISABLED);
  if (unserved.length === 0 || (await lacksAdminRole(daemon))) return plan;

  const status = await fetchApi(daemon, v1('GET /ingress'));
  // The first start creates the internal CA. If that exists, an administrator has disabled the ingress on purpose.
  if (status.Enabled || status.CACertificate !== undefined) return plan;

  const { HTTPPort, HTTPSPort, NodeLabel } = status;
  const isProxyPort = ({ Protocol = 'tcp', PublishedPort }: PortConfig) =>
    Protocol === 'tcp' && (PublishedPort === HTTPPort || PublishedPort === HTTPSPort);
  const live = (await fetchApi<Service[]>(daemon, '/services')).map(({ Spec }) => Spec);
  if ([...specs, ...live].some(({ EndpointSpec }) => EndpointSpec?.Ports?.some(isProxyPort))) return plan;

  const nodes = NodeLabel === undefined ? 'all nodes' : `the nodes with the label ${NodeLabel}`;
  const offers = [
    `This plan enables the ingress on ports ${HTTPPort} and ${HTTPSPort} of ${nodes}. To deploy without it, add --no-ingress.`,
    describeCertificateSource(status),
  ];
  return {
    ...plan,
    Warnings: [...offers, ...Warnings.filter((text) => !unserved.some(({ Message }) => Message === text))],
    WarningDetails: [
      ...offers.map((Message) => ({ Code: OFFERED, Subject: 'cluster', Message })),
      ...WarningDetails.filter(({ Code }) => Code !== DISABLED),
    ],
  };
}
