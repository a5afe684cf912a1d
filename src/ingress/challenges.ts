// The proxy's responses to the HTTP-01 challenges of ACME. See docs/design/ingress.md#acme.
import { ACME_CHALLENGE_PATH, leavesChallengesToService } from '../model/index.ts';
import { CANONICAL_HOST } from './canonical-request.ts';
import { lookUpHost, renderHostMap } from './host-maps.ts';
import type { Routing } from './plan.ts';

/** Has the host names whose challenges go to their routes. */
const CHALLENGE_MAP = 'challenges.map';

/**
 * Returns the rules that respond to a challenge with its token and the account's thumbprint, and the files that they load.
 * No order therefore has to reach the proxies. The response proves nothing for any other account.
 *
 * A host name without a route gets a response too, because its order can start before the proxy has loaded its first route.
 */
export function challengeRules({ settings: { AcmeThumbprint }, backends }: Routing) {
  if (AcmeThumbprint === undefined) return { lines: [], files: [] };
  const isChallenge = `{ path_beg ${ACME_CHALLENGE_PATH} } { path_reg '^${ACME_CHALLENGE_PATH}[A-Za-z0-9_-]+$' }`;
  const response = `%[path,field(-1,/)].${AcmeThumbprint}`;
  const respond = `http-request return status 200 content-type text/plain lf-string "${response}" if ${isChallenge}`;

  const claims = backends.flatMap(({ route }) => route.Hosts.map((host) => ({ host, route })));
  const byHost = Map.groupBy(claims, ({ host }) => host);
  const map = renderHostMap(byHost.keys(), (host) => {
    const routes = byHost.get(host)?.map(({ route }) => route) ?? [];
    return leavesChallengesToService(routes) ? 'service' : undefined;
  });
  if (map === '') return { lines: [respond], files: [] };
  const variable = 'txn.challenge_owner';
  const lookup = { ruleSet: 'http-request', variable, host: CANONICAL_HOST, map: CHALLENGE_MAP };
  return {
    lines: [
      ...lookUpHost({ ...lookup, condition: `{ path_beg ${ACME_CHALLENGE_PATH} }` }),
      `${respond} !{ var(${variable}) -m found }`,
    ],
    files: [[CHALLENGE_MAP, map] as const],
  };
}
