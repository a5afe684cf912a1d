import { type ComponentProps, useRef } from 'react';

interface CodeEditorProps extends Omit<ComponentProps<'textarea'>, 'onChange' | 'value'> {
  value: string;
  onChange: (value: string) => void;
}

/** A text field with line numbers, to which the messages about a file refer. */
export function CodeEditor({ value, onChange, ...textarea }: CodeEditorProps) {
  const gutter = useRef<HTMLDivElement>(null);
  const numbers = value.split('\n').map((_, index) => index + 1);
  return (
    <div className="editor">
      <div ref={gutter} className="gutter" aria-hidden>
        {numbers.join('\n')}
      </div>
      <textarea
        {...textarea}
        spellCheck={false}
        value={value}
        onChange={(event) => onChange(event.target.value)}
        onScroll={({ currentTarget }) => gutter.current?.scrollTo({ top: currentTarget.scrollTop })}
      />
    </div>
  );
}
