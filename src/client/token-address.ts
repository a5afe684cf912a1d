/** The address of a pipeline, which has environment variables instead of a login. */
import { RucheError } from '../base/index.ts';
import { COMMAND } from '../contract/index.ts';
import { type DaemonAddress, parseEndpoint } from './address.ts';
import { downloadEndpointCa, fingerprintOf } from './endpoint-ca.ts';
import { clientError } from './errors.ts';
import { noManagerError } from './failover.ts';
import { jobIdentity, loginAsJob } from './job-login.ts';

/**
 * Returns the cluster that `RUCHE_URL` selects, or `undefined` if neither that variable nor a credential is set. The credential
 * is `RUCHE_TOKEN`, or the identity of a CI job. With `RUCHE_FINGERPRINT`, it downloads the CA. Without it, the system's CAs
 * verify the server.
 *
 * @param report Receives the notices of a job's login, for as long as the process runs.
 * @throws {RucheError} If the variables are incomplete or invalid, if no address has a CA with that fingerprint, or if the job's
 *   login fails.
 */
export async function tokenAddress(
  env: Readonly<Record<string, string | undefined>>,
  report: (notice: string) => void = () => undefined,
): Promise<DaemonAddress | undefined> {
  const [list, token, fingerprint] = [env.RUCHE_URL, env.RUCHE_TOKEN, env.RUCHE_FINGERPRINT].map((text) =>
    text?.trim(),
  );
  const job = jobIdentity(env);
  if (!list && !token && !job) return undefined;
  // A pipeline with a missing secret must not fall back to another cluster or to wider permissions.
  if (!list)
    throw clientError('token-variable-missing', { missing: 'RUCHE_URL', present: job?.variable ?? 'RUCHE_TOKEN' });
  if (!token && !job) throw clientError('credential-variable-missing');
  if (token && job) throw clientError('credential-variables-conflict', { other: job.variable });
  // These errors do not quote the value, which may be a misplaced token.
  const invalid = (name: string, expected: string) => clientError('token-variable-invalid', { name, expected });
  if (token && !/^[\w-]+$/.test(token)) throw invalid('RUCHE_TOKEN', `the output of "${COMMAND.tokenCreate}"`);
  if (fingerprint && !/^sha256:[0-9a-f]{64}$/.test(fingerprint))
    throw invalid('RUCHE_FINGERPRINT', `the value that "${COMMAND.endpointStatus}" prints, including "sha256:"`);
  const parseUrl = (text: string) => {
    const url = text.startsWith('ruche_') ? undefined : parseEndpoint(text);
    if (url === undefined) throw invalid('RUCHE_URL', 'https://HOST:PORT, or several such addresses with commas');
    return url;
  };
  const [first = '', ...rest] = list.split(/\s*,\s*/);
  const url = parseUrl(first);
  const alternatives = [url, ...rest.map(parseUrl)];
  const ca = fingerprint ? await downloadCa(alternatives, fingerprint) : undefined;
  const address = { url, alternatives, tls: { ca, rejectUnauthorized: true } };
  return job ? loginAsJob(address, job, report) : { ...address, token };
}

/** Asks all addresses at once. */
async function downloadCa(urls: readonly URL[], fingerprint: string): Promise<string> {
  const finished = new AbortController();
  const failures = new Map<string, unknown>();
  const download = async (url: URL) => {
    const ca = await downloadEndpointCa(url, finished.signal);
    if (ca === undefined) throw clientError('fingerprint-unusable', { host: url.host });
    if (fingerprintOf(ca) !== fingerprint) throw clientError('fingerprint-differs', { host: url.host });
    return ca;
  };
  const downloads = urls.map((url) =>
    download(url).catch((error: unknown) => {
      failures.set(url.host, error);
      throw error;
    }),
  );
  try {
    return await Promise.any(downloads);
  } catch {
    const mismatch = [...failures.values()].find((error) => error instanceof RucheError && error.kind === 'invalid');
    throw mismatch ?? noManagerError(failures);
  } finally {
    finished.abort();
  }
}
