/** The `--format` option of the lists of Docker and Compose. */
import { messageOf } from '../../../base/index.ts';
import { expandFields } from '../../../go-template/index.ts';
import { alignColumns, printable, printableJson } from '../../shared/output.ts';
import { everydayCliError } from '../errors.ts';

type Row = Readonly<Record<string, string>>;

/**
 * Returns the lines to print for rows. `format` is `json` for one object per line, a Go template, or `table` followed by a template
 * whose tabs separate the columns.
 *
 * @throws {RucheError} `format-invalid`, also if there are no rows.
 */
export function formatRows(format: string, fields: readonly string[], rows: readonly Row[]): string[] {
  if (/^(json|{{ *json +\. *}})$/.test(format)) return rows.map((row) => printableJson(JSON.stringify(row)));
  const isTable = /^table\b/.test(format);
  const template = (isTable ? format.slice('table'.length).trim() : format)
    .replaceAll('\\t', '\t')
    .replaceAll('\\n', '\n');
  const expand = (cellOf: (field: string) => string) => {
    try {
      return expandFields(template, 'row', Object.fromEntries(fields.map((field) => [field, cellOf(field)])));
    } catch (error) {
      // The start of the message imitates an error of Swarm's API.
      const reason = messageOf(error).replace(/^.*?template: /, '');
      throw everydayCliError('format-invalid', { reason, fields: fields.join(', ') });
    }
  };

  const header = expand((field) => field.toUpperCase());
  const lines = rows.map((row) => expand((field) => printable(row[field] ?? '')));
  return isTable ? alignColumns([header, ...lines].map((line) => line.split('\t'))) : lines;
}
