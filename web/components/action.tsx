import { useMutation } from '@tanstack/react-query';
import { createContext, type ReactNode, type SyntheticEvent, use, useEffect, useId, useRef, useState } from 'react';
import { createPortal } from 'react-dom';
import { ConnectionError } from '../data/api.ts';
import { useCluster } from '../data/cluster.ts';
import { sentence } from '../data/format.ts';
import { Command, Failure, Notice } from './basics.tsx';
import { Field } from './fields.tsx';
import { Icon, type IconName } from './icon.tsx';

export const CloseContext = createContext<(() => void) | undefined>(undefined);

/** A modal dialog that is open while it is rendered. */
export function Dialog({
  title,
  kind,
  onClose,
  children,
}: {
  title: string;
  kind?: 'palette';
  onClose: () => void;
  children: ReactNode;
}) {
  const dialog = useRef<HTMLDialogElement>(null);
  const [show] = useState(() => (element: HTMLDialogElement | null) => {
    dialog.current = element;
    element?.showModal();
  });
  const close = () => dialog.current?.close();
  // React passes the event of a nested dialog on to this one, whose result the user may not have read yet.
  const onOwnClose = ({ target }: SyntheticEvent) => target === dialog.current && onClose();
  return createPortal(
    <dialog ref={show} className={kind} closedby={kind && 'any'} aria-label={title} onClose={onOwnClose}>
      {kind === undefined && <h2>{title}</h2>}
      <CloseContext value={close}>{children}</CloseContext>
      <button type="button" className="quiet close" aria-label="Close" onClick={close}>
        <Icon name="bad" />
      </button>
    </dialog>,
    document.body,
  );
}

interface DialogContent {
  readonly title: string;
  readonly children: ReactNode;
}
const OpenContext = createContext<((content: DialogContent) => void) | undefined>(undefined);

/** Shows the dialogs that outlive their buttons. */
export function DialogHost({ children }: { children: ReactNode }) {
  const [content, setContent] = useState<DialogContent>();
  return (
    <OpenContext value={setContent}>
      {children}
      {content && <Dialog {...content} onClose={() => setContent(undefined)} />}
    </OpenContext>
  );
}

const focus = (element: HTMLElement | null) => element?.focus();

/** Ends a dialog that shows a result. It takes the focus, because the form that had it is gone. */
export function Dismiss({ label = 'Done', children }: { label?: string; children?: ReactNode }) {
  return (
    <footer className="row">
      {children}
      <button type="button" ref={focus} onClick={use(CloseContext)}>
        {label}
      </button>
    </footer>
  );
}

let requested: { title: string; path: string } | undefined;

/** Presses the button of the `Action` with this title, as soon as the current page shows it. */
export function requestAction(title: string): void {
  requested = { title, path: location.pathname };
  // The previous page may have an action with the same title, so it must be gone first.
  setTimeout(() => dispatchEvent(new Event('action-requested')));
}

interface ActionProps {
  label: string;
  /** The name of the object. It completes the title of the dialog. */
  subject: string;
  /** The reason why the action is disabled. */
  denied: string | undefined;
  icon?: IconName;
  kind?: 'primary' | 'quiet' | undefined;
  /** Keeps the dialog open when its action removes the button. The dialog keeps the properties with which it was opened. */
  outlivesButton?: boolean;
  children: ReactNode;
}

/** A button that opens a dialog. A disabled button can still be focused, so that its reason can be read. */
export function Action({ label, subject, denied, icon, kind, outlivesButton, children }: ActionProps) {
  const [isOpen, setOpen] = useState(false);
  const button = useRef<HTMLButtonElement>(null);
  const id = useId();
  const title = `${label} ${subject}`.trim();
  const openInHost = use(OpenContext);
  const open = () => (outlivesButton ? openInHost?.({ title, children }) : setOpen(true));
  useEffect(() => {
    const press = () => {
      if (requested?.title !== title || requested.path !== location.pathname) return;
      requested = undefined;
      button.current?.focus();
      button.current?.click();
    };
    press();
    addEventListener('action-requested', press);
    return () => removeEventListener('action-requested', press);
  }, [title]);
  return (
    <span className="action">
      <button
        type="button"
        ref={button}
        className={kind}
        aria-label={title}
        aria-disabled={denied !== undefined}
        aria-describedby={denied && id}
        onClick={denied === undefined ? open : undefined}
      >
        {icon && <Icon name={icon} />}
        {label}
      </button>
      {denied && (
        <span role="tooltip" id={id}>
          {denied}
        </span>
      )}
      {isOpen && (
        <Dialog title={title} onClose={() => setOpen(false)}>
          {children}
        </Dialog>
      )}
    </span>
  );
}

/** Returns a handler that starts a mutation unless it is running. The second click of a double click can precede the next render. */
export function useOnce(mutate: (variables: undefined, options: { onSettled: () => void }) => void): () => void {
  const isRunning = useRef(false);
  const onSettled = () => {
    isRunning.current = false;
  };
  return () => {
    if (isRunning.current) return;
    isRunning.current = true;
    mutate(undefined, { onSettled });
  };
}

interface ConfirmProps<Result> {
  verb: string;
  /** The equivalent CLI command. */
  command: string;
  run: () => Promise<Result>;
  /** Replaces the form after a success. */
  result?: (result: Result) => ReactNode;
  isDestructive?: boolean;
  /** The name that the user must type, because the action discards data. */
  typedName?: string | undefined;
  isDisabled?: boolean;
  children: ReactNode;
}

/** The form inside an `Action`. It closes the dialog after `run`, unless there is an error or a warning to read. */
export function Confirm<Result>({
  verb,
  command,
  run,
  result,
  typedName,
  isDestructive = typedName !== undefined,
  isDisabled,
  children,
}: ConfirmProps<Result>) {
  const close = use(CloseContext);
  const [typed, setTyped] = useState('');
  const isConfirmed = typedName === undefined || typed.trim() === typedName;
  const warningsOf = (response: unknown) => (response as { Warnings?: string[] | null } | undefined)?.Warnings ?? [];
  const { mutate, data, error, isPending } = useMutation({
    mutationFn: run,
    onSuccess: (response) => !result && warningsOf(response).length === 0 && close?.(),
    // Some forms contain passwords, which must not stay in the cache.
    gcTime: 0,
  });
  const submit = useOnce(mutate);
  const { outage } = useCluster();
  const isResultUnknown = error instanceof ConnectionError || (isPending && outage !== undefined);
  if (result && data !== undefined) return <div className="stack">{result(data)}</div>;
  const warnings = warningsOf(data);
  if (warnings.length > 0)
    return (
      <div className="stack">
        The change was applied.
        {warnings.map((text) => (
          <Notice key={text} tone="warn">
            {sentence(text)}
          </Notice>
        ))}
      </div>
    );
  return (
    <form
      className="stack"
      onSubmit={(event) => {
        event.preventDefault();
        submit();
      }}
    >
      {children}
      {typedName !== undefined && <Field label={`Type ${typedName} to confirm`} value={typed} onChange={setTyped} />}
      <div className="field">
        <small>Equivalent command</small>
        <Command text={command} />
      </div>
      {isResultUnknown && (
        <Notice tone="warn">
          The connection was lost, but the cluster may have accepted the request. Check that before you repeat it.
        </Notice>
      )}
      <footer className="row">
        <Failure error={error} />
        <button type="button" onClick={close}>
          {isPending ? 'Hide' : 'Cancel'}
        </button>
        <button
          type="submit"
          className={isDestructive ? 'danger' : 'primary'}
          disabled={isPending || isDisabled || !isConfirmed}
        >
          {isPending && <Icon name="busy" />}
          {verb}
        </button>
      </footer>
    </form>
  );
}
