// Asks before a change that does not expire or cannot be undone.
"use strict";

// confirmed resolves to true only if the operator presses the action's button. Cancel has the focus.
function confirmed({ question, consequence, action }) {
  const dialog = $("confirm");
  $("question").textContent = question;
  $("consequence").textContent = consequence;
  $("confirm-yes").textContent = action;
  dialog.showModal();
  return new Promise(resolve => {
    const answer = yes => {
      dialog.close();
      resolve(yes);
    };
    $("confirm-yes").onclick = () => answer(true);
    $("confirm-no").onclick = dialog.oncancel = () => answer(false);
  });
}
