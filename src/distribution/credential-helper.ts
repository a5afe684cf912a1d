import { messageOf } from '../base/index.ts';
import { CREDENTIAL_HELPER_NAME, type RegistryAccount, registryServerAddress } from '../model/index.ts';
import { describeExit, exec } from '../os/index.ts';
import { distributionError } from './errors.ts';

/** This is below the deadline of an API request, so that the user sees the helper's failure. */
const TIMEOUT_MS = 15_000;
/** ECR's tokens have about 2 KB. */
const MAX_OUTPUT_BYTES = 32 * 1024;
/** With this user name, the secret is an identity token. */
const TOKEN_USERNAME = '<token>';

/**
 * Gets the credentials of a registry from the program `docker-credential-<helper>` on the daemon's PATH. The protocol is
 * described in the README of docker/docker-credential-helpers.
 *
 * @throws {RucheError} `credential-helper-failed`. It never quotes the output of a helper that succeeded.
 */
export async function runCredentialHelper(
  helper: string,
  registry: string,
  signal: AbortSignal,
): Promise<RegistryAccount> {
  const program = `docker-credential-${helper}`;
  const failure = (reason: string) => distributionError('credential-helper-failed', { program, reason });
  if (!CREDENTIAL_HELPER_NAME.test(helper)) throw failure('its name is not valid');
  const input = registryServerAddress(registry);
  const limits = { timeoutMs: TIMEOUT_MS, maxOutputBytes: MAX_OUTPUT_BYTES, processGroup: true };
  const result = await exec(program, ['get'], { input, cwd: '/', signal, ...limits }).catch((error: unknown) => {
    signal.throwIfAborted();
    const isMissing = error instanceof Error && (error.cause as NodeJS.ErrnoException | undefined)?.code === 'ENOENT';
    throw failure(isMissing ? "it is not on the daemon's PATH; install it on every manager" : messageOf(error));
  });
  if (result.code !== 0) {
    // Helpers print their errors to standard output. JSON there could be credentials.
    const message = result.stdout.includes('{') ? '' : result.stdout;
    throw failure(describeExit({ code: result.code, stderr: message.trim() || result.stderr }));
  }
  const { Username, Secret } = parseObject(result.stdout);
  if (typeof Username !== 'string' || typeof Secret !== 'string' || Secret === '')
    throw failure('its output is not a JSON object with Username and Secret');
  return Username === TOKEN_USERNAME
    ? { username: '', identitytoken: Secret }
    : { username: Username, password: Secret };
}

/** The parser's error is dropped, because it quotes the text. */
function parseObject(text: string): Readonly<Record<string, unknown>> {
  try {
    return { ...JSON.parse(text) };
  } catch {
    return {};
  }
}
