// The page that explains how to install the gateway's CA certificate.

import { fill, h } from "./dom.js";
import { t } from "./words.js";

/** @param {HTMLElement} body */
export function trust(body) {
  const steps = ["android", "iphone", "windows", "linux"];
  fill(body, h("main", { class: "enter" },
    h("h1", {}, t("trust")), h("p", {}, t("trust.why")),
    h("p", {}, h("a", { class: "button", href: "/authority.crt", download: "vitalward.crt" }, t("trust.get"))),
    h("p", {}, t("trust.check"), " ", h("code", {}, "gateway web --network")),
    h("dl", {}, steps.flatMap((step) => [h("dt", {}, t(`trust.${step}`)), h("dd", {}, t(`trust.${step}.how`))])),
    h("p", {}, h("a", { href: "/", target: "_self" }, t("enter")))));
  document.title = `${t("trust")} - Vitalward`;
}
