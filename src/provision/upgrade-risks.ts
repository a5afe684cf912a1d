/** Finds what works in a cluster now, but may stop working with this version. It can use only the API of the older version. */
import { type DaemonAddress, fetchApi } from '../client/index.ts';
import { v1 } from '../contract/index.ts';
import {
  type BasicAuthUser,
  desiredReplicas,
  httpRoutes,
  LEVEL_0_5,
  MAX_HASHES_PER_STACK,
  MAX_PROXY_LOAD_MS,
  MAX_USERS_PER_FILE,
  ProxyLoad,
  type ServiceSpec,
  STACK_LABEL,
} from '../model/index.ts';

/** No API returns the content of a secret, so the estimate assumes the most expensive one. */
const LARGEST_PASSWORD_FILE = Array<BasicAuthUser>(MAX_USERS_PER_FILE).fill({ name: '', password: '', isHashed: true });

/** Returns warnings that the user should accept before the first node is upgraded. */
export async function upgradeRisks(cluster: DaemonAddress): Promise<readonly string[]> {
  const { FeatureLevel } = await fetchApi(cluster, v1('GET /status'));
  if (FeatureLevel >= LEVEL_0_5) return [];
  const services = await fetchApi<ReadonlyArray<{ readonly Spec: ServiceSpec }>>(cluster, '/services');
  return routeRisks(services.map(({ Spec }) => Spec));
}

/** Describes the routes that may exceed the limits of the proxies, which version 0.4 did not have. */
export function routeRisks(specs: readonly ServiceSpec[]): readonly string[] {
  const risks: string[] = [];
  let totalMs = 0;
  for (const [stack, ofStack] of Map.groupBy(specs, ({ Labels }) => Labels?.[STACK_LABEL])) {
    const load = new ProxyLoad(() => LARGEST_PASSWORD_FILE);
    for (const spec of ofStack) for (const route of httpRoutes(spec.Labels)) load.add(route, desiredReplicas(spec));
    const { ms, hashes } = load.total;
    totalMs += ms;
    if (hashes <= MAX_HASHES_PER_STACK) continue;
    const owner = stack === undefined ? 'the services without a stack' : `the stack ${stack}`;
    risks.push(
      `the routes of ${owner} use ${hashes / MAX_USERS_PER_FILE} password files. If these have more than ${MAX_HASHES_PER_STACK} hashed passwords in total, some routes will respond with status 503. Use plain passwords, or let routes share a secret.`,
    );
  }
  if (totalMs > MAX_PROXY_LOAD_MS)
    risks.push(
      `a proxy may need up to ${Math.round(totalMs)} ms to load all routes. Above ${MAX_PROXY_LOAD_MS} ms, some routes of the largest stacks will respond with status 503. Use fewer host names with certificates, or fewer hashed passwords.`,
    );
  return risks;
}
