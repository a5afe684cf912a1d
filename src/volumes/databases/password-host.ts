/** Sets the passwords in restored data, with a stand-in that no client can reach. See docs/design/databases.md. */
import { json } from 'node:stream/consumers';
import { messageOf, withTimeout } from '../../base/index.ts';
import type { ContainerId } from '../../model/index.ts';
import { readScript } from '../../os/index.ts';
import { failed } from '../errors.ts';
import { requireDirectory } from '../host/directories.ts';
import { syncFileSystem } from '../host/staging.ts';
import type { PasswordPlan } from '../transport/operations.ts';
import { awaitReadiness, type ServerOptions } from './server.ts';
import type { JobContext, StandInJobs } from './stand-in-jobs.ts';

const SCRIPT_TIMEOUT_MS = 60_000;
const MAX_ERROR_CHARACTERS = 400;

interface Options extends ServerOptions {
  readonly jobs: StandInJobs;
}

/**
 * A server that does not start or refuses the change must not prevent a restore, so that is only logged. The leader tries
 * the logins again once the service runs.
 */
export async function setPasswords(
  options: Options,
  operationId: string,
  input: AsyncIterable<Uint8Array>,
  outer: AbortSignal,
): Promise<void> {
  // The input is not validated, because nodes trust managers.
  const plan = (await json(input)) as PasswordPlan;
  const directory = await requireDirectory(options.engines, { Name: plan.volume, Labels: {} }, outer);
  using job = options.jobs.run({ key: operationId, volumes: [plan.volume] }, outer, async (context) => {
    try {
      await setInStandIn(options, plan, context);
    } catch (error) {
      context.signal.throwIfAborted();
      const details = { operationId, service: plan.template.RunOf?.Name, error: messageOf(error) };
      options.log.warn(details, 'the restored database keeps its earlier passwords');
    }
  });
  await job.result;
  await syncFileSystem(directory, outer);
}

async function setInStandIn(options: Options, plan: PasswordPlan, { start, signal }: JobContext): Promise<void> {
  const { template, payloads, database, logins } = plan;
  const { containerId } = await start({ template, payloads });
  const run = (action: string, input = '') =>
    runAction(options, containerId, [action, database.directory], input, signal);
  await awaitReadiness(options, containerId, database, 'the server', signal);
  try {
    if (database.name !== 'PostgreSQL') await run('set_in_mysql', mysqlStatements(logins));
    else for (const { user, password } of logins) await run('set_in_postgresql', `${user}\n${password}`);
  } finally {
    // The container can exit before this action has. The job then waits for the container.
    await Promise.allSettled([run('stop')]);
  }
}

/** Passwords go to the standard input, because the engine's events would show the arguments. */
function runAction(
  { engines, clock }: Options,
  containerId: ContainerId,
  args: readonly string[],
  text: string,
  signal: AbortSignal,
): Promise<void> {
  const Cmd = ['/bin/sh', '-c', readScript('database-password.sh'), 'sh', ...args];
  async function* input() {
    yield Buffer.from(text);
  }
  return withTimeout(clock, { timeoutMs: SCRIPT_TIMEOUT_MS, what: 'setting a password', signal }, async (inner) => {
    const frames = engines.volumes.exec(containerId, { Cmd }, inner, input());
    let output = '';
    let next = await frames.next();
    for (; !next.done; next = await frames.next())
      output = (output + Buffer.from(next.value.bytes).toString()).slice(-MAX_ERROR_CHARACTERS);
    if (next.value !== 0) throw failed(`the server has refused a password: ${output.trim()}`);
  });
}

/**
 * Gives a user the password on each of its hosts. A user that does not exist is skipped. Names and passwords are hexadecimal,
 * so that only the server quotes them.
 */
function mysqlStatements(logins: PasswordPlan['logins']): string {
  const literal = (text: string) => `x'${Buffer.from(text).toString('hex')}'`;
  // A server that resolves no names ignores the accounts of a host name, and cannot alter them.
  const isLoaded = "not @@skip_name_resolve or Host regexp '^(localhost|[0-9._]+)$|[%:/]'";
  const changes = logins.map(({ user, password }) => {
    const account = `quote(User), '@', quote(Host), ' identified by ', quote(convert(${literal(password)} using utf8mb4))`;
    const accounts = `select group_concat(${account}) from mysql.user
      where cast(User as binary) = ${literal(user)} and (${isLoaded})`;
    return `set @change = coalesce(concat('alter user ', (${accounts})), 'do 0');
      prepare statement from @change;
      execute statement;`;
  });
  return [
    "set sql_log_off = 1, sql_log_bin = 0, long_query_time = 3600, sql_mode = '', group_concat_max_len = 1048576;",
    // This loads the grant tables. The session keeps all privileges.
    'flush privileges;',
    ...changes,
  ].join('\n');
}
