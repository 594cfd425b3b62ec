// The buttons that make changes on the server.
//
// Invariant: no request is sent until the viewer confirms it in the dialog. The request is exactly the one
// that the dialog described, even if the page or its URL has changed since.
import { askForToken, Failure, request } from '../api.ts';
import { badge, byId, element, inputOf, show } from '../dom.ts';
import { number, visible } from '../format.ts';
import type { BulkResult } from './responses.ts';

const SUCCESS_SHOWN_MS = 8000;
const NOTHING_CHANGED = 'Nothing was changed, because the dead letters were already handled or deleted.';

/**
 * A change is plain data, because it is stored in an attribute of its button: `show` copies attributes but
 * not handlers.
 */
export interface Change {
  readonly question: string;
  readonly effect: string;
  /** The label of the confirm button. */
  readonly verb: string;
  readonly isFinal?: boolean;
  /** The request path, relative to /v1/. */
  readonly path: string;
  readonly method?: 'PATCH' | 'DELETE';
  readonly body?: object;
  /** If true, one request is sent for each selection that was offered when the dialog opened. */
  readonly usesSelections?: boolean;
  /** A numeric field of the body that the viewer enters in the dialog. */
  readonly field?: { readonly name: string; readonly label: string; readonly value: number };
  /** The message shown on success. */
  readonly done: string;
  /**
   * Numeric response fields to add to that message unless they are 0. Each maps to the words that follow its
   * number.
   */
  readonly counts?: Readonly<Record<string, string>>;
}

type Counts = Record<string, number>;
type PendingChange = Change & { readonly selections: readonly string[] };

let pending: PendingChange | null = null;
let offeredSelections: readonly string[] = [];
let outcomeTimer: number | undefined;

const dialog = (): HTMLDialogElement => byId('confirm') as HTMLDialogElement;

export function changeButton(text: string, change: Change): Element {
  const key = `${change.method} ${change.path.split('?')[0]} ${change.field?.name}`;
  return element(
    'button',
    { 'data-change': JSON.stringify(change), 'data-key': key, title: change.question },
    text,
  );
}

/** Call this while drawing the buttons that use the selections, which are too large for an attribute. */
export function offerSelections(selections: readonly string[]): void {
  offeredSelections = selections;
}

/** `onChanged` is called after each request, also a failed one. */
export function offerChanges(onChanged: () => void): void {
  document.querySelector('main')!.addEventListener('click', ({ target }) => {
    const change = (target as Element).closest('button')?.dataset.change;
    if (change !== undefined && !dialog().open) ask(JSON.parse(change) as Change);
  });
  byId('confirm-no').onclick = () => dialog().close();
  byId('confirm-form').onsubmit = (event) => {
    event.preventDefault();
    const change = pending;
    pending = null;
    dialog().close();
    if (change !== null) void send(change, inputOf('amount').valueAsNumber).then(onChanged);
  };
}

export function clearOutcome(): void {
  clearTimeout(outcomeTimer);
  show('outcome');
}

function ask(change: Change): void {
  const { question, effect, verb, isFinal, field } = change;
  pending = { ...change, selections: [...offeredSelections] };
  clearOutcome();
  show('question', question);
  show('effect', effect);
  show('confirm-yes', verb);
  byId('confirm-yes').className = isFinal ? 'final' : 'primary';
  show('amount-name', field?.label ?? '');
  const amount = inputOf('amount');
  amount.value = `${field?.value ?? ''}`;
  amount.disabled = field === undefined;
  amount.parentElement!.hidden = field === undefined;
  // The first control gets the focus: the input field if there is one, otherwise the Back button, which
  // changes nothing.
  dialog().showModal();
  if (field !== undefined) amount.select();
}

function describeCounts({ counts = {} }: Change, result: Counts): string {
  const nonzero = Object.entries(counts).filter(([name]) => result[name]);
  return nonzero.map(([name, words]) => `${number(result[name]!)} ${words}`).join(', ');
}

/** Stops at the first failure, whose message then says how many jobs were changed. */
async function sendSelections(change: PendingChange): Promise<Counts | Failure> {
  const total = { changed: 0, skipped: 0 };
  const stopped = ({ message, status }: Pick<Failure, 'message' | 'status'>): Failure => {
    const progress = describeCounts(change, total);
    return new Failure(progress ? `Stopped after ${progress}: ${message}` : message, status);
  };
  const selections = [...change.selections];
  while (selections.length > 0) {
    const result = await request<BulkResult>(change.path, 'POST', { selection: selections.shift() });
    if (result instanceof Failure) return stopped(result);
    total.changed += result.changed;
    total.skipped += result.skipped;
    if (result.blocked !== null) return stopped({ message: result.blocked, status: 200 });
    if (result.rest !== null) selections.unshift(result.rest);
    show('outcome', `${describeCounts(change, total)} so far. Keep this page open.`);
  }
  return total;
}

async function send(change: PendingChange, amount: number): Promise<void> {
  const { path, method = 'POST', body, field, done } = change;
  show('outcome', 'Waiting for the server…');
  const json = field === undefined ? body : { ...body, [field.name]: amount };
  const result = await (change.usesSelections ? sendSelections(change) : request<Counts>(path, method, json));
  clearOutcome();
  if (result instanceof Failure) {
    // An error without a code may come from a proxy that gave up waiting.
    const isUnknown = result.status === 0 || (result.status >= 500 && result.code === '');
    const warning = isUnknown ? ' The change may still have been applied.' : '';
    show('outcome', badge('bad', visible(result.message) + warning));
    if (result.needsToken) askForToken(true);
    if (result.needsToken) inputOf('token').focus();
    return;
  }
  const reported = describeCounts(change, result);
  if (reported === '' && change.counts !== undefined) show('outcome', badge('warn', NOTHING_CHANGED));
  else show('outcome', badge('good', reported === '' ? `${done}.` : `${done}: ${reported}.`));
  outcomeTimer = window.setTimeout(clearOutcome, SUCCESS_SHOWN_MS);
}
