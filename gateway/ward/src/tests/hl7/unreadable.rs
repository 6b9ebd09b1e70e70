//! Values that may be vital signs, but are unmapped or refused.

use super::*;

#[tokio::test]
async fn unreadable_pressure_calls_staff_across_a_crash_until_it_is_readable() {
    for row in ["NM|170^SYS||60", "NM|150021^SYS^MDC||60|psi", "ST|170^SYS||60/30"] {
        let mut scene = Scene::new().await;
        scene.stream(1, "42", &format!("{WELL}OBX||{row}")).await;
        scene.crash().await;
        scene.stream(2, "42", &format!("{WELL}OBX||NM|150021^SYS^MDC|||mmHg")).await;
        assert!(scene.alarm(Condition::UnreadableValue).unwrap().call.is_some(), "{row}");
        scene.stream(1, "42", "OBX||NM|150021^SYS^MDC||120|mmHg").await;
        assert_eq!(scene.alarm(Condition::UnreadableValue).is_none(), row.contains("150021"), "{row}");
    }
}

#[tokio::test]
async fn unreadable_value_expires_after_65_minutes_but_only_if_accepted() {
    for (is_accepted, minutes, is_open) in [(true, 64, true), (true, 66, false), (false, 66, true)] {
        let scene = Scene::new().await;
        scene.stream(1, "42", "OBX||NM|170^SYS||60").await;
        if is_accepted {
            scene.accept(Condition::UnreadableValue);
        }
        scene.wait(minutes * 60);
        let warnings = scene.0.ward.hl7().status(scene.0.ward.now().mono).unwrap().unreadable;
        assert_eq!(
            (scene.alarm(Condition::UnreadableValue).is_some(), warnings.is_empty()),
            (is_open, minutes > 65)
        );
    }
}

#[tokio::test]
async fn another_unreadable_value_calls_again_and_a_resent_message_resolves_nothing() {
    let scene = Scene::new().await;
    let (normal, unreadable) =
        (scene.message("R01", "42", &pressure(150_021, 120, "")), "OBX||NM|150021^^MDC||60|psi\r");
    scene.deliver(&normal).await;
    for (row, is_calling) in [(unreadable, true), (unreadable, false), ("OBX||NM|171^Sat||70|%", true)] {
        scene.wait(90);
        scene.stream(1, "42", &format!("{WELL}{row}")).await;
        scene.deliver(&normal).await;
        scene.wait(1);
        assert_eq!(scene.alarm(Condition::UnreadableValue).unwrap().owner.is_none(), is_calling, "{row}");
        scene.accept(Condition::UnreadableValue);
    }
}

#[tokio::test]
async fn unmapped_vital_sign_warns_and_counts_as_no_data() {
    let mut scene = Scene::new().await;
    // The restart makes it a monitor that has never sent a rate under a known code.
    scene.crash().await;
    scene.stream(140, "", "OBX||NM|001000^HR||32|bpm\rOBX||NM|188736^^MDC||80|kg").await;
    assert_eq!(
        (scene.alarm(Condition::NoData).unwrap().priority, scene.stored().await),
        (Priority::High, 140)
    );
    assert_eq!(scene.0.ward.hl7().status(scene.0.ward.now().mono).unwrap().unreadable, ["A-1"]);
}

#[tokio::test]
async fn value_that_may_be_a_missing_vital_sign_warns_without_a_unit_too() {
    let (cuff, oxygen) = ("OBX||NM|170^NIBP S||60\r", "OBX||NM|171^Sat||97|%\r");
    let known = pressure(150_021, 120, "") + "OBX||NM|150456^^MDC||97\rOBX||NM|151562^^MDC||15\r";
    for (rows, warnings) in [
        ("OBX||NM|9^PVCs||0\r", 0),
        (cuff, 1),
        (&format!("{known}{cuff}"), 1),
        (oxygen, 1),
        (&format!("{known}{oxygen}"), 0),
    ] {
        let scene = Scene::new().await;
        scene.stream(1, "42", &known).await;
        scene.stream(1, "42", &format!("{rows}{WELL}")).await;
        assert_eq!(
            scene.0.ward.hl7().status(scene.0.ward.now().mono).unwrap().unreadable.len(),
            warnings,
            "{rows}"
        );
        assert_eq!(scene.0.ward.hl7().monitors()[0].refused.concat().contains("map local 17"), warnings == 1);
    }
}

#[tokio::test]
async fn unmapped_pressure_in_one_value_warns() {
    let scene = Scene::new().await;
    for (text, warnings) in [("1/2", 0), ("60/30 (40)", 1)] {
        scene.stream(1, "42", &format!("{WELL}OBX||ST|170^NIBP||{text}")).await;
        assert_eq!(scene.0.ward.hl7().status(scene.0.ward.now().mono).unwrap().unreadable.len(), warnings);
    }
}
