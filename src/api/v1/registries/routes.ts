import type { RegistryLoginRequest } from '../../../contract/index.ts';
import { controlError, registryLoginCreation } from '../../../control/index.ts';
import {
  parseRegistryHost,
  type RegistryAccount,
  registryCredentialsOf,
  registryLoginId,
  registryServerAddress,
} from '../../../model/index.ts';
import { describeLogin, registryLogins } from '../../../status/index.ts';
import { requestedStack } from '../../access/requests.ts';
import { apiError } from '../../errors.ts';
import { invalid } from '../../http/errors.ts';
import type { Exchange } from '../../http/exchange.ts';
import { json } from '../../http/response.ts';
import { commit, consistentView } from '../../manager/manager-access.ts';
import type { ApiPorts, RegistriesPort } from '../../ports.ts';
import type { Handlers } from '../handlers.ts';

export function registryHandlers(ports: ApiPorts) {
  return {
    'GET /registries': async ({ signal, identity }) =>
      json(registryLogins(await consistentView(ports.swarm, signal), identity?.permissions)),
    'POST /registries': (exchange, body) => login(ports, exchange, body),
    'DELETE /registries/{id}': async (exchange) => {
      const name = parseRegistry(exchange.param('id'));
      const id = registryLoginId(requestedStack(exchange.queryParams), name);
      exchange.subject = { id, name };
      await commit(ports.swarm, exchange.signal, 'the registry login', (view) => {
        if (view.get('registryLogin', id) === undefined)
          throw controlError('object-not-found', { object: 'login for registry', id: name });
        return { preconditions: [], changes: [{ kind: 'remove', table: 'registryLogin', id }] };
      });
      return json({});
    },
  } satisfies Handlers;
}

function parseRegistry(address: string): string {
  const host = parseRegistryHost(address);
  if (host === undefined)
    throw invalid('the registry must be written as in an image name, such as ghcr.io or registry.example.com:5000');
  return host;
}

async function login({ swarm, registries }: ApiPorts, exchange: Exchange, request: RegistryLoginRequest) {
  const { signal } = exchange;
  const { Stack, Helper, Verify = true } = request;
  const Registry = parseRegistry(request.Registry);
  const id = registryLoginId(Stack, Registry);
  exchange.subject = { id, name: Registry };
  await consistentView(swarm, signal);
  if (registries === undefined) throw apiError('manager-not-ready');
  // The password is stored instead of an identity token from the registry, because that token may expire.
  const account = await accountOf(registries, { ...request, Registry }, signal);
  if (Verify) await registries.verifyLogin({ ...account, serveraddress: registryServerAddress(Registry) }, signal);
  const spec = { Registry, ...(Stack && { Stack }), Username: account.username, ...(Helper && { Helper }) };
  const credentials = registryCredentialsOf(Registry, account);
  await commit(swarm, signal, 'the registry login', (view, now) => registryLoginCreation(view, spec, credentials, now));
  const stored = (await consistentView(swarm, signal)).get('registryLogin', id);
  if (stored === undefined) throw controlError('object-not-found', { object: 'login for registry', id: Registry });
  return json(describeLogin(stored));
}

async function accountOf(
  registries: RegistriesPort,
  { Registry, Username, Password, Helper }: RegistryLoginRequest,
  signal: AbortSignal,
): Promise<RegistryAccount> {
  if (Helper === undefined && Username !== undefined && Password !== undefined)
    return { username: Username, password: Password };
  if (Helper !== undefined && Username === undefined && Password === undefined)
    return await registries.runCredentialHelper(Helper, Registry, signal);
  throw invalid('a registry login needs either Username and Password, or Helper');
}
