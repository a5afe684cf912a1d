import { useState } from 'react';
import { MASK, maskSpec } from '../data/masking.ts';
import { Checkbox } from './fields.tsx';

/** Returns one line for each value in a document, such as `Mode.Replicated.Replicas: 3`. */
function flatten(value: unknown, path = ''): string[] {
  if (value === undefined) return [];
  if (typeof value !== 'object' || value === null) return [`${path}: ${JSON.stringify(value)}`];
  // Variables are listed without their position, so that removing one does not mark the later ones as changed.
  return Object.entries(value).flatMap(([key, child]) =>
    flatten(child, path.endsWith('.Env') ? path : path ? `${path}.${key}` : key),
  );
}

/** A spec does not say which of its commands and labels contain the value of a variable, so all of them are masked. */
const COMMAND_OR_LABEL = /^((?:\w+\.)*(?:Command|Args|Test|Labels)\.(?!com\.docker\.).*?): .*/;

/** Maps each line of a spec to its masked form. */
function linesOf(spec: unknown): ReadonlyMap<string, string | undefined> {
  const masked = flatten(maskSpec(spec)).map((line) => line.replace(COMMAND_OR_LABEL, `$1: "${MASK}"`));
  return new Map(flatten(spec).map((line, at) => [line, masked[at]]));
}

/** Shows the fields that differ between two specs. Values that may be passwords are hidden until the user asks for them. */
export function Diff({ before, after }: { before: unknown; after: unknown }) {
  const [showsValues, setShowsValues] = useState(false);
  const [old, current] = [linesOf(before), linesOf(after)];
  const pathOf = (line: string) => line.slice(0, line.indexOf(': '));
  const changed = [...old, ...current]
    .filter(([line]) => old.has(line) !== current.has(line))
    .sort(([a], [b]) => pathOf(a).localeCompare(pathOf(b)));
  if (changed.length === 0) return <p className="muted">No changes.</p>;
  return (
    <>
      <pre>
        {changed.map(([line, masked]) =>
          old.has(line) ? (
            <del key={line} className="bad">
              - {showsValues ? line : masked}
            </del>
          ) : (
            <ins key={line} className="good">
              + {showsValues ? line : masked}
            </ins>
          ),
        )}
      </pre>
      {changed.some(([line, masked]) => line !== masked) && (
        <Checkbox label="Show the changed values" checked={showsValues} onChange={setShowsValues} />
      )}
    </>
  );
}
