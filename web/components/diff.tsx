/** Returns one line for each value in a document, such as `Mode.Replicated.Replicas: 3`. */
function flatten(value: unknown, path = ''): string[] {
  if (value === undefined) return [];
  if (typeof value !== 'object' || value === null) return [`${path}: ${JSON.stringify(value)}`];
  // Variables are listed without their position, so that removing one does not mark the later ones as changed.
  return Object.entries(value).flatMap(([key, child]) =>
    flatten(child, path.endsWith('.Env') ? path : path ? `${path}.${key}` : key),
  );
}

/** Shows the fields that differ between two specs. */
export function Diff({ before, after }: { before: unknown; after: unknown }) {
  const [old, current] = [new Set(flatten(before)), new Set(flatten(after))];
  const pathOf = (line: string) => line.slice(0, line.indexOf(': '));
  const changed = [...old, ...current]
    .filter((line) => old.has(line) !== current.has(line))
    .sort((a, b) => pathOf(a).localeCompare(pathOf(b)));
  if (changed.length === 0) return <p className="muted">No changes.</p>;
  return (
    <pre>
      {changed.map((line) =>
        old.has(line) ? (
          <del key={line} className="bad">
            - {line}
          </del>
        ) : (
          <ins key={line} className="good">
            + {line}
          </ins>
        ),
      )}
    </pre>
  );
}
