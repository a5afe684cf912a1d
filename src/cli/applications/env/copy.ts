/** Chooses the variables of `ruche env copy`. */
import { formatList } from '../../../base/index.ts';
import type { DeployedCheckout, RequestOf } from '../../../contract/index.ts';
import { applicationCliError } from '../errors.ts';

type Update = RequestOf<'POST /stacks/{name}/variables'>;

/**
 * Returns the request that copies the stored variables of the stack `source`, and those of its deployed `.env`. Without `names`, it has all of them,
 * and it replaces no value, because the data of the other stack may already depend on that password.
 *
 * The caller becomes the author of the copies, and an author's values can choose what a deployment reads from their machine. The value
 * of another operator therefore needs the same trust as in a deployment.
 */
export function copyOfVariables(
  source: string,
  { Variables: { Values, Templates = {} }, Record: record, OtherAuthors }: DeployedCheckout,
  names: readonly string[],
  trustedUsers: readonly string[],
): Update {
  const dotenv = record?.VariableFiles?.['.env'] ?? {};
  const values = new Map(Object.entries({ ...dotenv, ...Values }));
  const chosen = names.length > 0 ? names : [...values.keys()];
  const refused = (reason: string) => applicationCliError('env-copy-refused', { source, reason });
  const ofStored = { templates: Templates, authorsOf: (name: string) => own(OtherAuthors?.Variables, name) };
  const ofDotenv = { templates: record?.VariableTemplates?.['.env'], authorsOf: () => OtherAuthors?.Files['.env'] };
  const Variables = chosen.map((Name) => {
    const Value = values.get(Name);
    if (Value === undefined) throw refused(`it has no stored variable ${Name}`);
    const { templates, authorsOf } = Object.hasOwn(Values, Name) ? ofStored : ofDotenv;
    const untrusted = (authorsOf(Name) ?? ['unknown']).filter((user) => !trustedUsers.includes(user));
    if (untrusted.length > 0)
      throw refused(
        `${Name} comes from ${formatList(untrusted)}; if you trust that value, add --trust ${untrusted[0]}`,
      );
    const Template = own(templates, Name);
    return Template === undefined ? { Name, Value } : { Name, Value, Template };
  });
  return { Variables, KeepExisting: names.length === 0 };
}

/** Describes the inputs of a stack that a copy of its variables lacks, although its data may depend on them. */
export function describeUncopied({ Record: record }: DeployedCheckout): string[] {
  const files = [...(record?.CompleteFiles ?? []), ...Object.values(record?.PayloadFiles ?? {})];
  const fromShell = record?.ShellVariables ?? [];
  return [
    ...(files.length > 0
      ? [`A deployment of this stack still needs these files: ${formatList([...new Set(files)])}.`]
      : []),
    ...(fromShell.length > 0
      ? [`These variables came from a shell, and were not copied: ${formatList(fromShell)}.`]
      : []),
  ];
}

function own<T>(record: Readonly<Record<string, T>> | undefined, key: string): T | undefined {
  return record !== undefined && Object.hasOwn(record, key) ? record[key] : undefined;
}
