import type { Command } from 'commander';
import { fetchApi } from '../../client/index.ts';
import { type AuditRecord, type QueryOf, v1 } from '../../contract/index.ts';
import { type ConnectionOptions, resolveDaemon, withConnection } from '../shared/connection.ts';
import { PROBLEM_STATUS } from '../shared/exit-status.ts';
import { parseTime } from '../shared/options.ts';
import { alignColumns, formatUtcTime, printableJson, printNote, writeOutput } from '../shared/output.ts';

type AuditFlags = ConnectionOptions & QueryOf<'GET /audit'> & { readonly json?: true };

const HEADER = ['TIME', 'NODE', 'WHO', 'FROM', 'ACTION', 'OBJECT', 'RESULT', 'DETAILS'];

/** Registers `ruche audit`. */
export function registerAudit(program: Command): void {
  withConnection(program.command('audit'))
    .summary('Show who changed what')
    .description(
      'Show the changes, execs, logins and denied requests on all managers. Exits with 2 if a node does not respond',
    )
    .option('--since <time>', 'Show records from this time on, such as 2h, 7d or 2030-01-31T08:00Z', parseTime)
    .option('--until <time>', 'Show records up to this time', parseTime)
    .option('--user <name>', 'Show only this user')
    .option('--action <action>', 'Show only this action, such as service.update, secret, exec or login')
    .option('--object <prefix>', 'Show only objects whose name starts with this text')
    .option('--result <result>', 'Show only this result: success, failure, denied or started')
    .option('--node <node>', 'Show the records of one node, which can be a worker')
    .option('-n, --limit <count>', 'Number of newest records to show', '100')
    .option('--json', 'Print each record as a line of JSON')
    .action(showAudit);
}

async function showAudit(flags: AuditFlags): Promise<void> {
  const { since, until, user, action, object, result, node, limit } = flags;
  const query = { since, until, user, action, object, result, node, limit };
  const { Records, Missing } = await fetchApi(await resolveDaemon(flags), v1('GET /audit', { query }));
  const lines = flags.json
    ? Records.map((record) => printableJson(JSON.stringify(record)))
    : alignColumns([HEADER, ...Records.map(toRow)]);
  writeOutput(lines.map((line) => `${line}\n`).join(''));
  if (Records.length === Number(flags.limit))
    printNote(`For older records, raise --limit or add: --until ${Records[0]?.Time}`);
  for (const missing of Missing) printNote(`ruche: the records of ${missing.Node} are missing (${missing.Error})`);
  if (Missing.length > 0) process.exitCode = PROBLEM_STATUS;
}

function toRow(record: AuditRecord): string[] {
  const {
    Time,
    Node = '-',
    User,
    Job,
    Via,
    Address = '-',
    Action,
    Request,
    Result,
    Status,
    Count = 1,
    Details = {},
    Reason,
  } = record;
  const details = Object.entries({ ...Details, ...(Job && { job: Job }) }).map(
    ([name, value]) => `${name}=${/[\s"]/.test(value) ? JSON.stringify(value) : value}`,
  );
  // One action covers several requests, such as `stop` and `kill`.
  const step = /^(container|image|cluster|network|endpoint)\.(update|exec|export)$/.test(Action)
    ? Request.split('/').at(-1)
    : undefined;
  return [
    formatUtcTime(Time),
    Node,
    User ?? `(${Via === 'https' ? 'anonymous' : Via})`,
    Address,
    step === undefined || Action.split('.').includes(step) ? Action : `${Action} (${step})`,
    record.Object ?? '-',
    `${Result}${Result === 'failure' ? ` (${Status})` : ''}${Count > 1 ? ` x${Count}` : ''}`,
    [...details, Reason ?? ''].join(' '),
  ];
}
