import { formatList, messageOf, RucheError } from '../base/index.ts';
import { fetchApi, withoutFailover } from '../client/index.ts';
import type { Service } from '../model/index.ts';
import { type ConnectionOptions, resolveDaemon } from './connection.ts';

/** How long a completion or a suggestion waits for the names of services, in milliseconds. */
const LOOKUP_TIMEOUT_MS = 2_000;

/** Returns the names of the services that the user can see. */
export async function serviceNames(options: ConnectionOptions): Promise<string[]> {
  // A shell cannot wait for a failover, and it would hide the notice about it.
  const daemon = withoutFailover(await resolveDaemon(options));
  const services = await fetchApi<Service[]>(daemon, '/services', {
    timeoutMs: LOOKUP_TIMEOUT_MS,
  });
  return services.flatMap(({ Spec }) => Spec.Name ?? []);
}

/**
 * Returns the message of an error. If the error is about an unknown service `web`, and a stack has a service of that
 * name, a second line suggests `shop_web`. It never rejects.
 */
export async function messageWithSuggestion(
  error: unknown,
  options: ConnectionOptions,
  listServices = serviceNames,
): Promise<string> {
  const message = messageOf(error);
  const name = unknownServiceOf(error);
  if (name === undefined) return message;
  // The original error matters more than a failure of this lookup.
  const names = await listServices(options).catch(() => []);
  const matches = names.filter((candidate) => candidate.endsWith(`_${name}`)).sort();
  if (matches.length === 0) return message;
  return `${message}\nThe name of a service includes its stack. Did you mean ${formatList(matches)}?`;
}

function unknownServiceOf(error: unknown): string | undefined {
  if (!(error instanceof RucheError)) return undefined;
  if (error.code === 'target-unknown') return String(error.params.name);
  if (error.code !== 'daemon-rejected') return undefined;
  // The API has no error codes. The first wording is Docker's, and the second is that of the history.
  const match = /^service (\S+) not found/.exec(error.message) ?? /^there is no service "(\S+)"/.exec(error.message);
  return match?.[1];
}
