/** Chooses the variables of `ruche env copy`. */
import { formatList } from '../../../base/index.ts';
import type { DeployedCheckout, RequestOf } from '../../../contract/index.ts';
import { applicationCliError } from '../errors.ts';

type Update = RequestOf<'POST /stacks/{name}/variables'>;

/**
 * Returns the request that copies the stored variables of the stack `source`. Without `names`, it has all of them,
 * and it replaces no value, because the data of the other stack may already depend on that password.
 *
 * The caller becomes the author of the copies, and an author's values can choose what a deployment reads from their machine. The value
 * of another operator therefore needs the same trust as in a deployment.
 */
export function copyOfVariables(
  source: string,
  { Variables: { Values, Templates = {} }, OtherAuthors }: DeployedCheckout,
  names: readonly string[],
  trustedUsers: readonly string[],
): Update {
  const values = new Map(Object.entries(Values));
  const chosen = names.length > 0 ? names : [...values.keys()];
  const refused = (reason: string) => applicationCliError('env-copy-refused', { source, reason });
  const templates = new Map(Object.entries(Templates));
  const authors = new Map(Object.entries(OtherAuthors?.Variables ?? {}));
  const Variables = chosen.map((Name) => {
    const Value = values.get(Name);
    if (Value === undefined) throw refused(`it has no stored variable ${Name}`);
    const untrusted = (authors.get(Name) ?? ['unknown']).filter((user) => !trustedUsers.includes(user));
    if (untrusted.length > 0)
      throw refused(
        `${Name} comes from ${formatList(untrusted)}; if you trust that value, add --trust ${untrusted[0]}`,
      );
    const Template = templates.get(Name);
    return Template === undefined ? { Name, Value } : { Name, Value, Template };
  });
  return { Variables, KeepExisting: names.length === 0 };
}
