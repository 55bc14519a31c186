// dialogs.js — confirmations before an action, and toasts after it.

import {element} from './format.js';

// Resolves to whether the user has confirmed. `field` is an input or a select to show.
export function confirmAction(
    {title, text, confirm, danger = false, field = null, fieldLabel = ''}) {
  const dialog = document.getElementById('dialog');
  const cluster = document.getElementById('cluster-name').textContent;
  const go = element('button',
      {type: 'submit', value: 'yes', class: danger ? 'button danger' : 'button primary'}, confirm);
  // Not a submit button, because Enter in a field presses the first of those.
  const cancel =
      element('button', {type: 'button', class: 'button', onclick: () => dialog.close()}, 'Cancel');
  // Not a form that is sent anywhere: method=dialog closes the dialog with the button's value.
  const form = element('form', {method: 'dialog'}, element('h2', {id: 'dialog-title'}, title),
      element('p', {id: 'dialog-text'}, text),
      cluster ? element('p', {}, 'Cluster: ', element('strong', {}, cluster)) : null,
      field && element('label', {class: 'dialog-choice'}, element('span', {}, fieldLabel), field),
      element('div', {class: 'dialog-buttons'}, cancel, go));
  dialog.replaceChildren(form);
  dialog.returnValue = '';
  dialog.showModal();
  (field ?? (danger ? cancel : go)).focus();
  return new Promise((resolve) => {
    dialog.addEventListener('close', () => resolve(dialog.returnValue === 'yes'), {once: true});
  });
}

export function toast(text, level = 'good') {
  const close = element('button',
      {type: 'button', class: 'icon-button', 'aria-label': 'Dismiss', onclick: () => box.remove()},
      '×');
  const box = element('div', {class: 'toast', 'data-level': level}, element('p', {}, text), close);
  const toasts = document.getElementById('toasts');
  toasts.append(box);
  while (toasts.children.length > 4) toasts.firstChild.remove();
  setTimeout(() => box.remove(), level === 'good' ? 4000 : 15000);
}
